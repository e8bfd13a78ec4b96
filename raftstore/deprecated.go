package raftstore

import "stellar.io/stellar/ipam"

// ViewAndWatch is View, and returns a channel that is closed by the first change after the
// state that fn saw.
//
// Deprecated: Call Changed, then View.
func (s *Store) ViewAndWatch(fn func(*ipam.State)) <-chan struct{} { return s.fsm.view(fn) }
