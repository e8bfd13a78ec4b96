//go:build faults || release

package raftstore

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx/faultfs"
	"stellar.io/stellar/internal/testx/faults"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/ipam"
)

// failingDisk is a disk that fails, with a store on it. A process of its own uses the
// store, for this one serves the disk.
type failingDisk struct {
	*faultfs.Disk
	t       *testing.T
	backing string // the same files without the faults
	at      string

	child *exec.Cmd
	read  sync.WaitGroup

	mu      sync.Mutex // guards the block
	acked   map[int]bool
	refused int
}

func newFailingDisk(t *testing.T) *failingDisk {
	t.Helper()
	need.Root(t)
	need.Files(t, "/dev/fuse")
	dir := t.TempDir()
	d := &failingDisk{t: t, backing: filepath.Join(dir, "backing"), at: filepath.Join(dir, "disk"), acked: map[int]bool{}}
	if err := errors.Join(os.Mkdir(d.backing, 0o700), os.Mkdir(d.at, 0o700)); err != nil {
		t.Fatal(err)
	}
	mustInit(t, testConfig(d.backing))
	var err error
	if d.Disk, err = faultfs.Mount(d.backing, d.at); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		d.kill()
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// run starts a process that binds up to limit leases.
func (d *failingDisk) run(limit int, env ...string) {
	d.t.Helper()
	d.child = exec.Command(os.Args[0], "-test.run=^$")
	d.child.Env = append(append(os.Environ(), crashDirEnv+"="+d.at, crashLimitEnv+"="+strconv.Itoa(limit)), env...)
	d.child.Stderr = os.Stderr
	out, err := d.child.StdoutPipe()
	if err == nil {
		err = d.child.Start()
	}
	if err != nil {
		d.t.Fatal(err)
	}
	d.read.Go(func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			i, err := strconv.Atoi(lines.Text())
			d.mu.Lock()
			if err == nil {
				d.acked[i] = true
			} else {
				d.refused++
			}
			d.mu.Unlock()
		}
	})
}

// kill ends the process and reads what it acknowledged before it died.
func (d *failingDisk) kill() {
	if d.child == nil {
		return
	}
	_ = d.child.Process.Kill()
	d.read.Wait()
	_ = d.child.Wait()
	d.child = nil
}

// count returns how many proposals were acknowledged and how many were not.
func (d *failingDisk) count() (acked, refused int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.acked), d.refused
}

// more waits until so many more proposals were acknowledged.
func (d *failingDisk) more(n int) {
	d.t.Helper()
	before, _ := d.count()
	waitFor(d.t, func() bool {
		now, _ := d.count()
		return now >= before+n
	})
}

// wantAll fails the test unless the store has all that was acknowledged.
func (d *failingDisk) wantAll(when string) {
	d.t.Helper()
	d.wantAllIn(testConfig(d.backing), when)
}

// wantAllIn is wantAll for a copy of the store.
func (d *failingDisk) wantAllIn(cfg Config, when string) {
	d.t.Helper()
	r := mustRun(d.t, cfg)
	sub := testSubnet(d.t, r.Store)
	r.View(func(s *ipam.State) {
		for i := range d.acked {
			if l, ok := s.LeaseByOwner(owner(strconv.Itoa(i))); !ok || l.Addr != bind(sub, i, "").Addr {
				d.t.Fatalf("%s: of %d acknowledged leases %d is lost: %+v", when, len(d.acked), i, l)
			}
		}
	})
	r.mustStop(d.t)
}

// TestFaultPowerLossStore: a store alone, without a journal or a peer that could make up
// for it, has all that it acknowledged after each loss of power, whichever of the pages
// that were not fsynced have survived.
func TestFaultPowerLossStore(t *testing.T) {
	rng := rand.New(rand.NewPCG(faults.Seed(t, "./raftstore"), 0))
	d := newFailingDisk(t)
	const cuts, each = 20, 30
	for cut := range cuts {
		d.run(1000 / cuts)
		d.more(1 + rng.IntN(each))
		d.kill()
		survive := float64(cut%3) / 2
		if err := d.PowerCut(rng, survive); err != nil {
			t.Fatal(err)
		}
		d.wantAll(fmt.Sprintf("power cut %d, %v of what was not fsynced survives", cut+1, survive))
		if err := d.Settle(); err != nil { // that look was at the files themselves
			t.Fatal(err)
		}
	}
}

// TestFaultTornBlock cuts the power, which loses all that was not fsynced, and zeroes one block of 4 KiB, as an SD card
// does. The store must have all that it has acknowledged, or be corrupt. If the next append could have written that
// block, the store must open.
func TestFaultTornBlock(t *testing.T) {
	const block, leases = 4096, 21
	d := newFailingDisk(t)
	d.run(leases)
	waitFor(t, func() bool { acked, _ := d.count(); return acked == leases })
	d.kill()
	if err := d.PowerCut(rand.New(rand.NewPCG(1, 0)), 0); err != nil {
		t.Fatal(err)
	}
	stored := testConfig(d.backing).Dir
	isNextWrite := blocksOfNextAppend(t, stored)
	corrupt := 0
	for _, name := range []string{logFile, markFile} {
		good, err := os.ReadFile(filepath.Join(stored, name))
		if err != nil {
			t.Fatal(err)
		}
		for at := 0; at < len(good); at += block {
			cfg, torn := testConfig(t.TempDir()), bytes.Clone(good)
			clear(torn[at:min(at+block, len(torn))])
			if err := errors.Join(os.CopyFS(cfg.Dir, os.DirFS(stored)), os.WriteFile(filepath.Join(cfg.Dir, name), torn, 0o600)); err != nil {
				t.Fatal(err)
			}
			if _, err := Examine(cfg); errors.Is(err, ErrCorrupt) && !isNextWrite(name, at) {
				corrupt++
				continue
			}
			d.wantAllIn(cfg, fmt.Sprintf("block %d of %s is zeroed", at/block, name))
		}
	}
	if corrupt == 0 {
		t.Error("no block held data")
	}
}

// blocksOfNextAppend returns a function that reports whether the next append may write a file's block at an offset. bbolt
// writes only pages that are not in use and the older meta page, and the mark has a second slot.
func blocksOfNextAppend(t *testing.T, dir string) func(name string, offset int) bool {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, logFile))
	if err != nil {
		t.Fatal(err)
	}
	meta, _ := readMeta(data)
	if other, _ := readMeta(data[meta.pageSize:]); other.tx > meta.tx {
		meta = other
	}
	used := &boltPages{data: data, meta: meta, seen: map[uint64]bool{meta.tx % 2: true}}
	if err := used.tree(meta.root, nil, nil, 0); err != nil {
		t.Fatal(err)
	}
	return func(name string, offset int) bool {
		return name == markFile || !used.seen[uint64(offset)/uint64(meta.pageSize)]
	}
}

// TestFaultFailingDiskStore: a store alone, whose writes and fsyncs fail for a while, goes
// on without a restart when they no longer do, and has lost nothing.
func TestFaultFailingDiskStore(t *testing.T) {
	d := newFailingDisk(t)
	d.run(1000, crashStubbornEnv+"=1")
	d.more(5)
	fails := []func(){
		func() { d.FailWrites(syscall.ENOSPC) }, func() { d.FailSyncs(syscall.EIO) }, func() { d.FailWrites(syscall.EROFS) },
	}
	for _, fail := range fails {
		_, before := d.count()
		fail()
		waitFor(t, func() bool { _, now := d.count(); return now > before })
		d.Heal()
		d.more(5)
	}
	d.kill()
	d.wantAll("after all")
}
