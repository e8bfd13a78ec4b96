package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestFaultBootUnwritable: the only server and a follower behind a NAT boot with a full and with a read-only
// disk. Their containers get addresses, names and the tunnel back. A new container waits for the disk.
func TestFaultBootUnwritable(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, home := in.newNode(nodeOptions{}).atPublic(10), in.newNode(nodeOptions{}).atSite(in.newSite(20), 2)
	server.ownDisk()
	home.ownDisk()
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.10")
	server.cli("network", "create", "front")
	web, db := server.serve("web", "network", "front"), home.serve("db", "network", "front")
	server.awaitPacket("web", db.Address)
	for _, finding := range []string{"disk-full", "data-dir"} {
		for _, n := range []*node{server, home} {
			t.Log(finding, "on", n.name)
			readOnly, id := finding == "data-dir", unique("new")
			n.powerOff()
			n.spoilDisk(readOnly)
			n.powerOn()
			n.eventually("the containers work", func() error {
				return errors.Join(server.connects("web", db.Address), server.lookUp("web", "db.front", db.Address), home.lookUp("db", "web.front", web.Address))
			})
			wantOnly(t, n.checkReport(), finding, n.dir+"/data")
			n.runContainer(testx.Run{ID: id, Labels: networked()})
			n.containers = append(n.containers, id)
			if readOnly { // A full disk may have room in a block that is in use.
				n.await(id, "retrying")
			}
			n.healDisk()
			n.await(id, "attached")
			n.eventually("all is well on "+n.name, func() error { return clean(n.checkReport("--all-nodes")) })
		}
	}
}

// ownDisk puts the data directory of a node without an agent on a file system of its own.
func (n *node) ownDisk() {
	n.t.Helper()
	data := filepath.Join(n.dir, "data")
	if err := errors.Join(os.Mkdir(data, 0o700), syscall.Mount("tmpfs", data, "tmpfs", 0, "mode=0700,size="+brokenDisk)); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		_ = n.stopAgent(syscall.SIGTERM)              // it may have been killed
		_ = syscall.Unmount(data, syscall.MNT_DETACH) // the DNS server may still use it
	})
}

// spoilDisk makes that file system read-only, or else full. The machine is off.
func (n *node) spoilDisk(readOnly bool) {
	n.t.Helper()
	n.mayLog = "level=ERROR"
	data := filepath.Join(n.dir, "data")
	n.eventually("the disk takes no write", func() error { // once the killed processes have closed their files
		if readOnly { // the file system, not the mount, as the kernel does after an error
			return errors.Join(syscall.Mount("", data, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""), syscall.Mount("", data, "", syscall.MS_REMOUNT|syscall.MS_BIND, ""))
		}
		var fs syscall.Statfs_t
		if err := syscall.Statfs(data, &fs); err != nil {
			return err
		}
		return syscall.Mount("", data, "", syscall.MS_REMOUNT, fmt.Sprint("nr_blocks=", fs.Blocks-fs.Bfree))
	})
}

func (n *node) healDisk() {
	n.t.Helper()
	if err := syscall.Mount("", filepath.Join(n.dir, "data"), "", syscall.MS_REMOUNT, "size="+brokenDisk); err != nil {
		n.t.Fatal(err)
	}
}
