//go:build faults || release

package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/ipam"
)

// TestFaultLostTail: the end of the log or the terms are missing, and what is left is well formed.
func TestFaultLostTail(t *testing.T) { simulate(t, testFaultLostTail) }

func testFaultLostTail(t *testing.T) {
	s := makeSpoiled(t)
	// bbolt falls back to the older meta page, which knows nothing of the last
	// transaction. What that was here is up to snapshots: nothing is missing, or it is
	// refused.
	cfg := s.fresh(t)
	path := filepath.Join(cfg.Dir, logFile)
	forgetLast(t, path)
	if refused, err := s.outcome(cfg); err != nil {
		t.Errorf("the older meta page: refused %v, %v", refused, err)
	}
	// Here it was an entry, which the mark knows of.
	cfg = s.fresh(t)
	path = filepath.Join(cfg.Dir, logFile)
	f, err := openFiles(cfg.withDefaults(), cfg.Dir, false)
	if err != nil {
		t.Fatal(err)
	}
	last, err := f.bolt.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	entry := raft.Log{Index: last + 1, Term: s.terms.term, Type: raft.LogNoop}
	if err := errors.Join(f.bolt.StoreLog(&entry), f.bolt.Close()); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	forgetLast(t, path)
	if _, err := Open(cfg); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the older meta page, which lacks an entry: %v", err)
	}
	if err := os.WriteFile(path, whole, 0o600); err != nil {
		t.Fatal(err)
	}
	if refused, err := s.outcome(cfg); refused || err != nil {
		t.Errorf("with that entry: refused %v, %v", refused, err)
	}
	// The last entry is gone.
	cfg = s.fresh(t)
	if f, err = openFiles(cfg.withDefaults(), cfg.Dir, false); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.bolt.bolt.DeleteRange(last, last), f.bolt.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(cfg); !errors.Is(err, ErrCorrupt) {
		t.Errorf("without the last entry: %v", err)
	}
	// The term is an older one, with a good checksum.
	cfg = s.fresh(t)
	if f, err = openFiles(cfg.withDefaults(), cfg.Dir, false); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.bolt.set([]byte(keyCurrentTerm), make([]byte, 8)), f.bolt.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(cfg); !errors.Is(err, ErrCorrupt) {
		t.Errorf("with an older term: %v", err)
	}
}

// TestFaultEveryField: whatever part of an entry or of a value changes, it is noticed.
func TestFaultEveryField(t *testing.T) { simulate(t, testFaultEveryField) }

func testFaultEveryField(t *testing.T) {
	cfg := testConfig(t.TempDir())
	mustInit(t, cfg)
	f, err := openFiles(cfg.withDefaults(), cfg.Dir, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.bolt.Close()
	good := raft.Log{Index: 3, Term: 2, Type: raft.LogCommand, Data: []byte("data"), Extensions: []byte("ext"), AppendedAt: time.Unix(1700000000, 123456789)}
	if err := f.bolt.StoreLog(&good); err != nil {
		t.Fatal(err)
	}
	var got raft.Log
	if err := f.bolt.GetLog(3, &got); err != nil || !got.AppendedAt.Equal(good.AppendedAt) || string(got.Extensions) != "ext" || string(got.Data) != "data" {
		t.Fatalf("%+v, %v", got, err)
	}
	for what, change := range map[string]func(*raft.Log){
		"term": func(l *raft.Log) { l.Term++ }, "type": func(l *raft.Log) { l.Type++ },
		"data": func(l *raft.Log) { l.Data = []byte("dat4") }, "extensions": func(l *raft.Log) { l.Extensions[0]++ },
		"time": func(l *raft.Log) { l.AppendedAt = l.AppendedAt.Add(1) }, "no time": func(l *raft.Log) { l.AppendedAt = time.Time{} },
		"no sum":     func(l *raft.Log) { l.Extensions = []byte("ext") },
		"moved byte": func(l *raft.Log) { l.Data, l.Extensions = []byte("dat"), append([]byte("a"), l.Extensions...) },
	} {
		bad := good
		bad.Extensions = appendSum([]byte("ext"), logSum(&good))
		change(&bad)
		if err := f.bolt.bolt.StoreLog(&bad); err != nil {
			t.Fatal(err)
		}
		if err := f.bolt.GetLog(3, &got); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", what, err)
		}
	}
	moved := good
	moved.Index = 4
	if err := f.bolt.StoreLog(&moved); err != nil {
		t.Fatal(err)
	}
	for key, value := range map[string]string{keyCurrentTerm: "\x00\x00\x00\x00\x00\x00\x00\x09", keyLastVoteCand: "x"} {
		if err := f.bolt.bolt.Set([]byte(key), []byte(value)); err != nil {
			t.Fatal(err)
		}
		if _, err := f.bolt.Get([]byte(key)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s without a checksum: %v", key, err)
		}
		if err := f.bolt.bolt.Set([]byte(key), appendSum([]byte(value), valueSum([]byte("other"), []byte(value)))); err != nil {
			t.Fatal(err)
		}
		if _, err := f.bolt.Get([]byte(key)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s with another's checksum: %v", key, err)
		}
	}
}

// TestFaultDamageWhileRunning: an entry that is damaged after it was read once stops the
// state here; it is an error to whoever asks for it, View goes on, and the next Open
// refuses.
func TestFaultDamageWhileRunning(t *testing.T) { simulate(t, testFaultDamageWhileRunning) }

func testFaultDamageWhileRunning(t *testing.T) {
	cfg := testConfig(t.TempDir())
	mustInit(t, cfg)
	r := mustRun(t, cfg)
	mustPropose(t, r.Store, ipam.Envelope{Commands: []ipam.Command{bind(testSubnet(t, r.Store), 2, "x")}})
	var l raft.Log
	if err := r.files.bolt.bolt.GetLog(firstIndex, &l); err != nil {
		t.Fatal(err)
	}
	l.Data[0] ^= 1
	if err := r.files.bolt.bolt.StoreLog(&l); err != nil {
		t.Fatal(err)
	}
	if err := r.files.log.GetLog(firstIndex, &l); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a damaged entry: %v", err)
	}
	waitFor(t, func() bool { return r.raft.State() == raft.Shutdown })
	if err := r.Stats().FSMError; !errors.Is(err, ErrStopped) || !errors.Is(err, ErrCorrupt) {
		t.Errorf("stats: %v", err)
	}
	r.View(func(st *ipam.State) {
		if _, ok := st.LeaseByOwner(owner("x")); !ok {
			t.Error("the state is gone")
		}
	})
	r.mustStop(t)
	if _, err := Open(cfg); !errors.Is(err, ErrCorrupt) {
		t.Errorf("open: %v", err)
	}
}
