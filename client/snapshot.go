package client

import (
	"context"
	"fmt"
	"io"

	"github.com/raftlease/raftlease/lease"
	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// SaveSnapshot writes a backup of the cluster to w, for use with raftlease.RestoreSnapshot. The backup
// contains every write that was acknowledged before the call, and the cluster keeps serving meanwhile.
// It requires operator credentials.
//
// The backup is complete only if the error is nil. SaveSnapshot does not retry once it has written to
// w: after [lease.ErrUnavailable], discard the output and call it again.
func (c *Client) SaveSnapshot(ctx context.Context, w io.Writer) error {
	spec := callSpec{operation: "save snapshot", readOnly: true, blocking: true}
	var partialErr error // set after a partial write, because a retry would start from the beginning
	err := c.call(ctx, spec, func(ctx context.Context, m *member) error {
		ctx, cancel := context.WithCancel(ctx)
		stream, err := m.cluster.Snapshot(ctx, &pb.SnapshotRequest{})
		if err != nil {
			cancel()
			return err
		}
		defer stream.Close()
		defer cancel() // runs before stream.Close, which would otherwise read the rest of the stream
		begun := false
		for stream.Receive() {
			begun = true
			if _, err := w.Write(stream.Msg().GetData()); err != nil {
				partialErr = fmt.Errorf("%s: %w", spec, err)
				return nil
			}
		}
		if err = stream.Err(); err != nil && begun {
			partialErr = fmt.Errorf("%s: %w: the transfer from member %q was interrupted; discard the partial backup and retry: %v", spec, lease.ErrUnavailable, m.addr, err)
			return nil
		}
		return err
	})
	if err == nil {
		err = partialErr
	}
	return err
}
