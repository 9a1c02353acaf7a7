package config

var maxMemoryClients = intOf("maxmemory-clients")

// MaxMemoryClients returns maxmemory-clients in bytes, or 0 if it is not set. A percentage refers
// to total.
func (c *Config) MaxMemoryClients(total int64) int64 {
	n := maxMemoryClients.of(c)
	if n < 0 {
		return total / 100 * -n
	}
	return n
}
