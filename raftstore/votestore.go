package raftstore

import "github.com/hashicorp/raft"

// voteStore stores a vote in a safe order. hashicorp/raft writes the vote's term first, and its candidate second. If the
// second write fails, the store says that an earlier candidate has the vote of the new term. The library then grants
// that candidate the vote without comparing the logs, and the new leader may lack committed entries.
//
// voteStore therefore holds the term back until the candidate is stored. A new candidate beside an old term is harmless,
// because the library has stored a higher current term before, and ignores requests of older terms.
//
// Only the library's main goroutine stores votes.
type voteStore struct {
	raft.StableStore
	term uint64 // of the vote that is being stored
}

// SetUint64 implements raft.StableStore.
func (s *voteStore) SetUint64(key []byte, value uint64) error {
	if string(key) != keyLastVoteTerm {
		return s.StableStore.SetUint64(key, value)
	}
	s.term = value
	return nil
}

// Set implements raft.StableStore.
func (s *voteStore) Set(key, value []byte) error {
	err := s.StableStore.Set(key, value)
	if err != nil || string(key) != keyLastVoteCand {
		return err
	}
	return s.StableStore.SetUint64([]byte(keyLastVoteTerm), s.term)
}
