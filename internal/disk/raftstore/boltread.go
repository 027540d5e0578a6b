package raftstore

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// The buckets of a raft-boltdb file.
const (
	confBucket = "conf"
	logsBucket = "logs"
)

// readBoltStore reads a raft-boltdb file page by page. It returns the stable store's values and
// calls entry for each log entry in order. raft-boltdb itself would panic on a damaged page.
func readBoltStore(f *os.File, entry func(*raft.Log) error) (conf Records, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	prefetchFile(f)
	conf = Records{}
	_, err = readBuckets(f, info.Size(), bucketReaders{
		confBucket: func(key, value []byte) error {
			conf[string(key)] = value
			return nil
		},
		logsBucket: func(key, value []byte) error {
			var e raft.Log
			if len(key) != 8 || codec.NewDecoderBytes(value, &codec.MsgpackHandle{}).Decode(&e) != nil || e.Index != binary.BigEndian.Uint64(key) {
				return damagef("cannot decode log entry %x", key)
			}
			return entry(&e)
		},
	})
	return conf, err
}

// toBoltEntry converts an encoded log entry to the raft.Log that is stored in raft-boltdb. raft-boltdb has no
// checksums, so a checksum is prepended to the entry's extensions.
func toBoltEntry(index uint64, stored []byte) (*raft.Log, error) {
	e := &raft.Log{Index: index}
	if err := decodeEntry(stored, e); err != nil {
		return nil, damagef("log entry %d: %w", index, err)
	}
	e.Extensions = append(binary.BigEndian.AppendUint32(nil, checksum(entryKey(index), stored)), e.Extensions...)
	return e, nil
}

// loadBoltFile adds the log and the vote from the raft-boltdb file at path to records. It returns an error if a
// checksum is wrong or the file's ID is not id.
func loadBoltFile(records Records, path string, id []byte) error {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return damagef("the file is missing")
	} else if err != nil {
		return err
	}
	defer f.Close()
	conf, err := readBoltStore(f, func(e *raft.Log) error {
		if len(e.Extensions) < 4 {
			return damagef("log entry %d has no checksum", e.Index)
		}
		key, sum := entryKey(e.Index), binary.BigEndian.Uint32(e.Extensions)
		e.Extensions = e.Extensions[4:]
		records[key] = encodeEntry(e)
		if checksum(key, records[key]) != sum {
			return damagef("checksum mismatch in log entry %d", e.Index)
		}
		return nil
	})
	switch vote := conf[voteKey]; {
	case err != nil:
		return err
	case string(conf[boltKey]) != string(id):
		return damagef("the file does not belong to this %s", dbFile)
	case len(vote) < 4 || checksum(voteKey, vote[4:]) != binary.BigEndian.Uint32(vote):
		return damagef("checksum mismatch in the vote")
	case len(vote) > 4:
		records[voteKey] = vote[4:]
	}
	return nil
}
