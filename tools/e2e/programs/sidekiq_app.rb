# Sidekiq with two queues and scheduled jobs. The workers load this file too.
# TestProgramsThroughProxy describes the environment.
require "sidekiq"
require "sidekiq/api"

# Sidekiq 6.4 uses calls that redis-rb 4.8 deprecates.
Redis.silence_deprecations = true
Sidekiq.logger.level = Logger::WARN
Sidekiq.options[:poll_interval_average] = 0.5

def record(ledger, job)
  File.write(File.join(ENV.fetch("LEDGER_DIR"), ledger), "#{job}\n", mode: "a")
  job
end

class Work
  include Sidekiq::Worker

  def perform(job, reply_to = nil)
    record("executed", job)
    Sidekiq.redis { |db| db.rpush(reply_to, job) } if reply_to
  end
end

def run_round(n)
  Work.perform_in(2, record("submitted", "#{n}:scheduled"))
  %w[urgent default].each do |queue|
    job = record("submitted", "#{n}:#{queue}")
    Work.set(queue: queue).perform_async(job, "replies")
    reply = Sidekiq.redis { |db| db.blpop("replies", timeout: 90) }
    raise "got #{reply.inspect}, want #{job}" unless reply == ["replies", job]
  end
end

unless Sidekiq.server?
  n = 0
  until IO.select([$stdin], nil, nil, 0.2)
    run_round(n += 1)
    Sidekiq.redis { |db| db.incr(ENV.fetch("ROUNDS_KEY")) }
  end
  stats = Sidekiq::Stats.new
  raise "wrong statistics: #{stats.inspect}" unless stats.processes_size == 2 && stats.failed == 0
  warn "#{n} rounds"
  puts "ok"
end
