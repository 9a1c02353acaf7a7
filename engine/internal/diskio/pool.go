package diskio

import "sync"

// poolThreads limits the number of threads that are blocked in reads, across all pools. The Go
// runtime terminates a process that cannot start a thread, and more threads add little throughput
// on one device.
const poolThreads = 32

var threadSlots = make(chan struct{}, poolThreads)

// pool is a Queue whose goroutines block in reads. They start on demand and stay until Close.
type pool struct {
	wake        func()
	added       []*Request
	todo, done  chan *Request
	outstanding int
	threads     int
	stopped     sync.WaitGroup
}

func newPool(wake func()) *pool {
	return &pool{wake: wake, todo: make(chan *Request, Depth), done: make(chan *Request, Depth)}
}

func (p *pool) Add(r *Request) { p.added = append(p.added, r) }

func (p *pool) Submit() {
	for _, r := range p.added {
		p.outstanding++
		if r.ReadCached() {
			p.done <- r
			continue
		}
		if p.threads < min(p.outstanding-len(p.done), poolThreads) {
			p.threads++
			p.stopped.Go(p.work)
		}
		p.todo <- r
	}
	clear(p.added)
	p.added = p.added[:0]
}

func (p *pool) work() {
	for r := range p.todo {
		threadSlots <- struct{}{}
		r.Read()
		<-threadSlots
		p.done <- r
		if p.wake != nil {
			p.wake()
		}
	}
}

func (p *pool) Ready() bool { return len(p.done) > 0 }

func (p *pool) Reap(wait bool) *Request {
	if !wait && !p.Ready() {
		return nil
	}
	p.outstanding--
	return <-p.done
}

func (p *pool) Fd() int { return -1 }

func (p *pool) Method() Method { return Threads }

func (p *pool) Close() {
	close(p.todo)
	p.stopped.Wait()
}
