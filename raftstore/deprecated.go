package raftstore

import "stellar.io/stellar/ipam"

// ViewAndWatch calls fn like View does, and returns a channel that is closed at the next change to the state.
//
// Deprecated: Call Changed, then View.
func (s *Store) ViewAndWatch(fn func(*ipam.State)) <-chan struct{} { return s.fsm.view(fn) }
