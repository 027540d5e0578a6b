package supervise

import "context"

// Split is SplitWithNote without a callback.
//
// Deprecated: Use SplitWithNote.
func Split(killed int) (*Keeper, error) { return SplitWithNote(killed, func([]byte) {}) }

// Begin is BeginWithNote without a note.
//
// Deprecated: Use BeginWithNote.
func (k *Keeper) Begin(ctx context.Context) error { return k.BeginWithNote(ctx, nil) }
