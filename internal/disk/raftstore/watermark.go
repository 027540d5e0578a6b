package raftstore

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// The watermark is a frame number, stored at the end of the journal's first copy. Every frame with a lower number was
// flushed. Without the watermark, lost frames would look the same as frames that were never written.
//
// The watermark is written after a frame's flush and before the write is acknowledged, and the next flush makes it
// durable. So it never counts a frame that is not on disk, and a crash cannot cause Open to refuse the journal. It is
// exact after a process has crashed, and at most one write behind after a power failure.
//
// One damaged range that covers both copies of a frame also covers the watermark, which lies between them.
const (
	watermarkSize   = 12 // 8 bytes of frame number and 4 of checksum
	watermarkOffset = journalSize - watermarkSize

	// watermarkKey is the key of a table record that holds a copy of the journalKey record, followed by a watermark
	// that was durable when the table was written. A release without watermarks keeps this record, but changes the
	// journalKey record with its first write. So the journal must have a watermark if and only if the copy still
	// matches.
	watermarkKey = "journal-watermark"
)

func (j *journal) encodeWatermark(number uint64) []byte {
	b := binary.BigEndian.AppendUint64(nil, number)
	return binary.BigEndian.AppendUint32(b, j.checksum(b, nil))
}

// setWatermark writes the watermark, without a flush.
func (j *journal) setWatermark(number uint64) error {
	_, err := j.file.WriteAt(j.encodeWatermark(number), watermarkOffset)
	if err == nil {
		j.watermark = number
	}
	return err
}

// positionRecords returns the journalKey and watermarkKey records. The table stores them in the same transaction as the
// journal's changes.
func (j *journal) positionRecords() (Records, error) {
	if j.watermark == 0 { // an earlier release wrote the journal
		err := j.setWatermark(1)
		if err == nil {
			err = j.flush()
		}
		if err != nil {
			return nil, err
		}
	}
	position := binary.BigEndian.AppendUint64(j.id[:], j.nextFrame)
	return Records{journalKey: position, watermarkKey: binary.BigEndian.AppendUint64(slices.Clone(position), j.flushedWatermark)}, nil
}

// checkComplete is called when replay finds no frame with the number missing. It returns an error unless that frame was
// never written or was torn by a crash. minWatermark is the lowest watermark that the table allows, or 0 if the table
// expects no watermark.
func (j *journal) checkComplete(file []byte, missing, minWatermark uint64) error {
	if minWatermark == 0 {
		return j.checkWithoutWatermark(file, missing)
	}
	stored := file[watermarkOffset:journalSize]
	j.watermark = binary.BigEndian.Uint64(stored)
	switch {
	case !bytes.Equal(stored, j.encodeWatermark(j.watermark)):
		return damagef("the count of its frames is invalid, so writes may be lost")
	case j.watermark > missing:
		return damagef("both copies of frame %d are invalid", missing)
	case j.watermark < minWatermark:
		return damagef("the file is older than %s", dbFile)
	}
	return nil
}

// checkWithoutWatermark is checkComplete for a journal that a release without watermarks wrote. It uses two other signs
// of lost frames. Damage that spans both copies of a frame also destroys the ID at the start of the second copy. And a
// crash never leaves an intact frame after a torn one. The loss goes unnoticed if two separate faults destroy both copies
// of the last writes.
func (j *journal) checkWithoutWatermark(file []byte, missing uint64) error {
	if !bytes.HasPrefix(file[journalSize:], j.id[:]) {
		return damagef("the beginning of the second copy is invalid, so writes may be lost")
	}
	for rest := file; len(rest) >= frameHeaderSize; rest = rest[1:] {
		number := binary.BigEndian.Uint64(rest)
		if number <= missing || number > missing+journalSize/frameHeaderSize {
			continue
		}
		if _, payload := j.decodeFrame(rest); payload != nil {
			return damagef("both copies of frame %d are invalid", missing)
		}
	}
	return nil
}
