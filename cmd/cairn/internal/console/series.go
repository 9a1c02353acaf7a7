package console

import (
	"net/http"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
)

const (
	seriesType = "TSDB-TYPE"
	maxPoints  = 600 // of a chart; the node aggregates a range with more samples
)

// chartRequest selects a range of a time series. Times are in ms.
type chartRequest struct {
	Key []byte
	DB  int
	// From and To are inclusive, and default to the ends of the series.
	From, To *uint64
	Last     int64 // if positive, the range is this long and ends at the newest sample
}

// chart is a range of a time series.
type chart struct {
	From   int64 `json:"from"`
	To     int64 `json:"to"`
	Bucket int64 `json:"bucket"` // in ms; 0 if the points are samples
	// Points holds each sample's time and value, or each bucket's start, average, minimum and
	// maximum. They are text, because JSON has no NaN.
	Points [][]string `json:"points"`
}

// chart returns the points to plot for a range of a time series.
func (c *Console) chart(s *session, r *http.Request) (any, error) {
	var req chartRequest
	if err := read(r, &req); err != nil {
		return nil, err
	}
	if req.From != nil && req.To != nil && *req.From > *req.To {
		return nil, httpError{http.StatusBadRequest, "the range ends before it starts"}
	}
	key, out := string(req.Key), &chart{Points: [][]string{}}
	return out, c.withKey(r.Context(), s, req.DB, []string{"TS.INFO", key}, key, func(conn *wire.Conn, info wire.Value) error {
		from, to := uint64(info.Field("firstTimestamp").Int()), uint64(info.Field("lastTimestamp").Int())
		if req.Last > 0 {
			from = max(from, to-min(to, uint64(req.Last)))
		}
		if req.From != nil {
			from = max(from, *req.From)
		}
		if req.To != nil {
			to = min(to, *req.To)
		}
		if from > to {
			return nil
		}
		out.From, out.To = int64(from), int64(to)
		return out.read(conn, key)
	})
}

func (out *chart) read(conn *wire.Conn, key string) error {
	request := []string{"TS.RANGE", key, strconv.FormatInt(out.From, 10), strconv.FormatInt(out.To, 10), "COUNT", strconv.Itoa(maxPoints + 1)}
	v, err := do(conn, request...)
	if err == nil && len(v.Elems) > maxPoints {
		out.Bucket = roundBucket((out.To-out.From)/maxPoints + 1)
		conn.Timeout = max(conn.Timeout, commandTimeout)
		v, err = do(conn, append(request, "AGGREGATION", "avg,min,max", strconv.FormatInt(out.Bucket, 10))...)
	}
	for _, point := range v.Elems {
		out.Points = append(out.Points, point.Strings())
	}
	return err
}

// roundBucket returns a round duration of at least ms.
func roundBucket(ms int64) int64 {
	const second, minute, hour, day = 1000, 60_000, 3_600_000, 86_400_000
	for _, round := range []int64{
		2, 5, 10, 20, 50, 100, 200, 500, second, 2 * second, 5 * second, 10 * second, 30 * second,
		minute, 2 * minute, 5 * minute, 10 * minute, 30 * minute, hour, 2 * hour, 6 * hour, 12 * hour,
	} {
		if round >= ms {
			return round
		}
	}
	return (ms + day - 1) / day * day
}
