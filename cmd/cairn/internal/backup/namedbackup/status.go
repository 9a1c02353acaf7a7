package namedbackup

import (
	"strconv"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

const jobPollInterval = 200 * time.Millisecond

// jobStatus holds the fields of CAIRN.BACKUP STATUS, which describes a node's latest snapshot.
type jobStatus map[string]string

func readJobStatus(conn *wire.Conn) (jobStatus, error) {
	v, err := conn.Must("CAIRN.BACKUP", "STATUS")
	if err != nil {
		return nil, err
	}
	fields := jobStatus{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		fields[v.Elems[i].Text] = v.Elems[i+1].Text
	}
	return fields, nil
}

// number returns 0 if the field is missing.
func (s jobStatus) number(field string) int64 {
	n, _ := strconv.ParseInt(s[field], 10, 64)
	return n
}

// progress returns the bytes of the snapshot that are in the storage, and its size or 0 if unknown.
func (s jobStatus) progress() (done, total int64) {
	return s.number("bytes-sent") + s.number("bytes-reused"), s.number("bytes")
}

func (s jobStatus) size() Size {
	return Size{Files: s.number("files"), FilesSent: s.number("files-sent"), Bytes: s.number("bytes"), BytesSent: s.number("bytes-sent")}
}
