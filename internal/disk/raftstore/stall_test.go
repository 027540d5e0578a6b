package raftstore

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A disk whose every write is late is in one stall, which is logged once and ends with a timely write.
func TestStall_LastsUntilAWriteIsInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		began := time.Now()
		s := mustOpen(t, &memoryDisk{lock: "a", beforeWrite: func(string) error {
			if since := time.Since(began); since > 0 && since < 30*time.Second {
				time.Sleep(5 * time.Second)
			}
			return nil
		}}, Options{TolerateStalls: true, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
		must(t, s.Claim())
		time.Sleep(time.Millisecond)
		must(t, s.Logs.StoreLog(entry(1)))
		during := s.Condition()
		<-during.Changed()
		if took := time.Since(began); !during.Stalled || took < 30*time.Second || took > 36*time.Second {
			t.Errorf("got %+v for %v, want a stall of 30 to 36 s", during, took)
		}
		if after := s.Condition(); after.Stalled || after.Problem != "" || !s.HoldsClaim() {
			t.Errorf("after the stall: %+v, claimed: %t", after, s.HoldsClaim())
		}
		checkLogRange(t, s.Logs, 1, 1)
		mustClose(t, s)
		if strings.Count(log.String(), "disk is stalled") != 1 || strings.Count(log.String(), "disk has recovered") != 1 {
			t.Errorf("want one line for the stall and one for its end, got:\n%s", &log)
		}
	})
}

// Rule 19: the end of a stall must not replace the claim of a process that may still run on another host.
func TestStall_EndsWithoutAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &memoryDisk{lock: "a"}
		s := mustOpen(t, disk, Options{TolerateStalls: true})
		gate := blockWrites(disk)
		time.AfterFunc(6*time.Second, func() { close(gate) })
		must(t, s.SetIdentity(s.Identity()))
		time.Sleep(checkInterval)
		mustClose(t, s)
		if s.Condition().Stalled || disk.records[claimKey] != nil {
			t.Errorf("got %+v and the claim %q, want neither", s.Condition(), disk.records[claimKey])
		}
	})
}

func TestStall_LateFailureStopsAllWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, &memoryDisk{beforeWrite: func(string) error {
			time.Sleep(10 * time.Second)
			return errIO
		}}, Options{TolerateStalls: true})
		if err := s.Logs.StoreLog(entry(1)); !errors.Is(err, ErrDisk) || !errors.Is(err, errIO) {
			t.Errorf("got %v, want %v with %v", err, ErrDisk, errIO)
		}
	})
}
