package raftstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/ipam"
)

// Init makes the store of a new cluster, whose one voter is this node and whose
// first entry is env: it must make the cluster (ipam.InitCluster), and none of its
// commands may be refused. It happens once: ErrExists. It may be killed at any
// point: the store is made beside its place, is complete and durable before it is
// moved there, and what a killed Init left behind is removed by the next. It runs
// nothing and returns when the store is durable.
func Init(ctx context.Context, cfg Config, env ipam.Envelope) error {
	data, err := firstEntry(env)
	if err != nil {
		return fmt.Errorf("init store: %w", err)
	}
	return initStore(ctx, cfg, func(cfg Config, dir string) error {
		return writeStore(cfg, dir, identity{Format: format, Node: cfg.NodeID}, func(f files) error { return bootstrap(cfg, f, data) })
	})
}

// InitJoin makes the store of a node that joins a cluster: empty, it waits for the
// leader, which has to add the node (AddServer). It is as safe as Init.
func InitJoin(ctx context.Context, cfg Config) error {
	return initStore(ctx, cfg, func(cfg Config, dir string) error {
		return writeStore(cfg, dir, identity{Format: format, Node: cfg.NodeID, Joined: true}, func(files) error { return nil })
	})
}

// initStore validates cfg and calls initAt. fill gets cfg with its defaults.
func initStore(ctx context.Context, cfg Config, fill func(cfg Config, dir string) error) error {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return fmt.Errorf("init store: %w", err)
	}
	if err := initAt(ctx, cfg, func(dir string) error { return fill(cfg, dir) }); err != nil {
		return fmt.Errorf("init store %s: %w", cfg.Dir, err)
	}
	return nil
}

// firstEntry tries the envelope on an empty state.
func firstEntry(env ipam.Envelope) ([]byte, error) {
	data, err := env.Encode()
	if err != nil {
		return nil, err
	}
	s := ipam.New()
	out, err := s.Apply(firstIndex, data)
	if err != nil {
		return nil, err
	}
	for _, r := range out.Results {
		err = errors.Join(err, r.Err)
	}
	if _, ok := s.Cluster(); !ok && err == nil {
		err = fmt.Errorf("%w: the first entry makes no cluster", ipam.ErrInvalid)
	}
	return data, err
}

const (
	firstTerm  = 1
	firstIndex = 2 // after the configuration, which the library puts at 1
)

// initAt lets fill make a store and moves it to its place.
func initAt(ctx context.Context, cfg Config, fill func(dir string) error) error {
	parent := filepath.Dir(cfg.Dir)
	unlock, err := lockDir(parent)
	if err != nil {
		return err
	}
	defer unlock()
	switch there, err := Initialized(cfg.Dir); {
	case err != nil:
		return err
	case there:
		return ErrExists
	}
	pattern := "." + filepath.Base(cfg.Dir) + ".init-"
	if err := removeLeftovers(parent, pattern); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(parent, pattern)
	if err != nil {
		return err
	}
	if err := fill(tmp); err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	if err := ctx.Err(); err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	if err := failpoint.Err(failpoint.InitFilled); err != nil {
		return errors.Join(err, os.RemoveAll(tmp))
	}
	// The kernel refuses this when the place is taken by anything but an empty
	// directory (os.Rename refuses that too).
	if err := unix.Rename(tmp, cfg.Dir); err != nil {
		return errors.Join(os.NewSyscallError("rename", err), os.RemoveAll(tmp))
	}
	if err := failpoint.Err(failpoint.InitMoved); err != nil {
		return err
	}
	return atomicfile.SyncDir(parent)
}

// lockDir keeps a second Init out until the returned function is called.
func lockDir(dir string) (unlock func() error, err error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(d.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = ErrLocked
		}
		return nil, errors.Join(err, d.Close())
	}
	return d.Close, nil
}

// removeLeftovers removes what a killed Init has left in dir.
func removeLeftovers(dir, prefix string) error {
	names, err := filepath.Glob(filepath.Join(dir, prefix+"*"))
	if err != nil {
		return err
	}
	for _, n := range names {
		if err := os.RemoveAll(n); err != nil {
			return err
		}
	}
	return nil
}

// bootstrap writes the configuration and the first entry, as a leader of term 1 that died
// before the commit would have. The node commits the entry when it is first elected.
func bootstrap(cfg Config, f files, data []byte) error {
	_, trans := raft.NewInmemTransport(raft.ServerAddress(cfg.Address))
	defer trans.Close()
	if err := raft.BootstrapCluster(cfg.raft(), f.bolt, f.bolt, f.snapshots, trans, cfg.soleVoter()); err != nil {
		return err
	}
	e := newEntry(data)
	e.Index, e.Term = firstIndex, firstTerm
	return f.bolt.StoreLog(&e)
}

// writeStore creates a store's files in the empty directory dir, lets fill write to them and
// makes them durable.
func writeStore(cfg Config, dir string, id identity, fill func(files) error) error {
	if err := writeIdentity(dir, id); err != nil {
		return err
	}
	f, err := openFiles(cfg, dir, true)
	if err != nil {
		return err
	}
	return errors.Join(fill(f), f.bolt.Close(), syncDirs(dir))
}

// soleVoter is the Raft configuration in which this node is alone.
func (c Config) soleVoter() raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: raft.ServerID(c.NodeID), Address: raft.ServerAddress(c.Address),
	}}}
}
