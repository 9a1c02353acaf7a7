package harness

// Sample is the result of one round of a row on one server.
type Sample struct {
	Value float64 `json:"value"`            // in the row's unit; usually operations per second
	CPU   float64 `json:"cpu_us,omitempty"` // the server's, per operation
	P99   float64 `json:"p99_ms,omitempty"`
}

// Record passes a sample to the report, if the benchmark is part of one.
func (o Options) Record(row, server string, s Sample) {
	if o.OnSample != nil {
		o.OnSample(row, server, s)
	}
}

// RecordValue records a single figure for Cairn.
func (o Options) RecordValue(row string, value float64) { o.Record(row, "Cairn", Sample{Value: value}) }
