//go:build faults || release

package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/ipam"
)

// seeds returns the seeds from 1 to n. A seed that is given runs alone.
func seeds(t *testing.T, n int) []uint64 {
	t.Helper()
	if text := os.Getenv(faults.EnvSeed); text != "" {
		return []uint64{faults.Seed(t, "./raftstore")}
	}
	out := make([]uint64, n)
	for i := range out {
		out[i] = uint64(i + 1)
	}
	return out
}

// damage is one way to spoil the files of a store.
type damage struct {
	what string
	do   func(r *rand.Rand, file []byte) []byte
}

// flip flips one bit among the first bytes of the file that are not zero, or, one time
// in four, in a page's head, and beside the names of the stable values.
func flip(r *rand.Rand, file []byte) []byte {
	used := len(bytes.TrimRight(file, "\x00"))
	at := r.IntN(max(1, used))
	switch r.IntN(4) {
	case 0:
		at = min(used-1, at&^4095+r.IntN(64))
	case 1:
		if i := bytes.LastIndex(file, []byte(keyCurrentTerm)); i > 0 {
			at = min(used-1, max(0, i-100+r.IntN(250)))
		}
	}
	file[at] ^= 1 << r.IntN(8)
	return file
}

var damages = []damage{
	{"flip", flip}, {"flip", flip}, {"flip", flip}, {"flip", flip}, {"flip", flip}, {"flip", flip},
	{"truncate", func(r *rand.Rand, file []byte) []byte { return file[:r.IntN(len(file))] }},
	{"swap", func(r *rand.Rand, file []byte) []byte {
		const block = 512
		if len(file) < 2*block {
			return flip(r, file)
		}
		n := len(file) / block
		i, j := r.IntN(n)*block, r.IntN(n)*block
		for k := range block {
			file[i+k], file[j+k] = file[j+k], file[i+k]
		}
		return file
	}},
}

// spoiled is a store whose files are damaged, again and again.
type spoiled struct {
	cfg   Config
	files map[string][]byte
	names []string
	want  [32]byte // hash of the state
	terms marked
}

// makeSpoiled makes a store with snapshots, a log beyond them, votes and terms.
func makeSpoiled(t *testing.T) *spoiled {
	t.Helper()
	s := &spoiled{cfg: testConfig(t.TempDir()), files: map[string][]byte{}}
	s.cfg.SnapshotThreshold, s.cfg.SnapshotInterval, s.cfg.TrailingLogs = 20, 5*time.Millisecond, 25
	mustInit(t, s.cfg)
	for round := range 3 {
		r := mustRun(t, s.cfg)
		sub := testSubnet(t, r.Store)
		for i := range 25 {
			mustPropose(t, r.Store, ipam.Envelope{Commands: []ipam.Command{bind(sub, 2+25*round+i, strconv.Itoa(25*round+i))}})
		}
		waitFor(t, func() bool { return r.Stats().SnapshotIndex > uint64(25*(round+1)-20) })
		r.View(func(st *ipam.State) { s.want = st.Hash() })
		r.mustStop(t)
	}
	s.cfg.SnapshotThreshold, s.cfg.SnapshotInterval = 8192, time.Hour
	store, err := Open(s.cfg)
	if err != nil {
		t.Fatal(err)
	}
	s.terms = store.files.bolt.mark.get()
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(s.cfg.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		rel, _ := filepath.Rel(s.cfg.Dir, path)
		s.files[rel], err = os.ReadFile(path)
		s.names = append(s.names, rel)
		return err
	})
	if err != nil || len(s.names) < 7 {
		t.Fatalf("%v: %v", s.names, err)
	}
	return s
}

// fresh puts the good files into a new directory.
func (s *spoiled) fresh(t *testing.T) Config {
	cfg := s.cfg
	cfg.Dir = filepath.Join(t.TempDir(), "raft")
	for name, data := range s.files {
		path := filepath.Join(cfg.Dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return cfg
}

// outcome opens the store and compares what it says with what was written.
func (s *spoiled) outcome(cfg Config) (refused bool, err error) {
	store, err := Open(cfg)
	if err != nil {
		if errors.Is(err, ErrCorrupt) || errors.Is(err, ErrForeign) || errors.Is(err, ErrVersion) {
			return true, nil
		}
		return true, fmt.Errorf("refused for another reason: %w", err)
	}
	term, err1 := store.files.bolt.stable(keyCurrentTerm)
	vote, err2 := store.files.bolt.stable(keyLastVoteTerm)
	if err1 != nil || err2 != nil || term != s.terms.term || vote != s.terms.vote {
		return false, errors.Join(fmt.Errorf("term %d, vote in %d; want %d, %d: %v %v", term, vote, s.terms.term, s.terms.vote, err1, err2), store.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- store.Run(ctx) }()
	wait, cancel := context.WithTimeout(ctx, 10*time.Second)
	err = store.WaitLeader(wait)
	cancel()
	if err == nil {
		store.View(func(st *ipam.State) {
			if st.Hash() != s.want {
				err = fmt.Errorf("a state that is not the one that was written: index %d", st.Index())
			}
		})
	}
	stop()
	return false, errors.Join(err, <-done)
}

// TestFaultStoreDamage: a flipped bit, a lost end, blocks in each other's place, in any
// file of a store: the state that was written, or a clean refusal.
func TestFaultStoreDamage(t *testing.T) { simulate(t, testFaultStoreDamage) }

func testFaultStoreDamage(t *testing.T) {
	s := makeSpoiled(t)
	if refused, err := s.outcome(s.fresh(t)); refused || err != nil {
		t.Fatalf("without damage: refused %v, %v", refused, err)
	}
	count := map[string]int{}
	for _, seed := range seeds(t, 200) {
		r := rand.New(rand.NewPCG(seed, 0))
		name := s.names[r.IntN(len(s.names))]
		if r.IntN(2) == 0 {
			name = logFile
		}
		d := damages[r.IntN(len(damages))]
		cfg := s.fresh(t)
		path := filepath.Join(cfg.Dir, name)
		if err := os.WriteFile(path, d.do(r, bytes.Clone(s.files[name])), 0o600); err != nil {
			t.Fatal(err)
		}
		if testing.Verbose() {
			fmt.Fprintf(os.Stderr, "%s of %s, seed %d\n", d.what, name, seed) // a panic would not say
		}
		refused, err := s.outcome(cfg)
		if err != nil {
			t.Errorf("%s of %s: %v\n%s", d.what, name, err, faults.Replay(t.Name(), "./raftstore", seed))
		}
		if refused {
			count["refused"]++
		} else {
			count["as written"]++
		}
		if err := os.RemoveAll(filepath.Dir(cfg.Dir)); err != nil {
			t.Fatal(err)
		}
	}
	if os.Getenv(faults.EnvSeed) == "" && (count["refused"] == 0 || count["as written"] == 0) {
		t.Errorf("the damage does not vary: %v", count)
	}
}
