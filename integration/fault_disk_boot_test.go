//go:build release

package integration

import (
	"errors"
	"fmt"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestFaultBootUnwritable: the only server and a follower behind a NAT boot with a full and with a read-only
// disk. Their containers get addresses, names and the tunnel back. A new container waits for the disk.
func TestFaultBootUnwritable(t *testing.T) {
	t.Parallel()
	for code, readOnly := range map[string]bool{"disk-full": false, "data-dir": true} {
		t.Run(code, func(t *testing.T) {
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
			for _, m := range []*node{server, home} {
				m.powerOff()
				m.spoilDisk(readOnly)
				m.powerOn()
				m.eventually("the containers work", func() error {
					return errors.Join(server.connects("web", db.Address), server.lookUp("web", "db.front", db.Address), home.lookUp("db", "web.front", web.Address))
				})
				wantOnly(t, m.checkReport(), code, m.dir+"/data")
				m.runContainer(testx.Run{ID: "new-" + m.name, Labels: networked()})
				if readOnly { // a full disk may have room in a block that is in use
					m.await("new-"+m.name, "retrying")
				}
				m.healDisk()
				m.await("new-"+m.name, "attached")
				m.eventually(fmt.Sprint("all is well on ", m.name), func() error { return clean(m.checkReport("--all-nodes")) })
			}
		})
	}
}
