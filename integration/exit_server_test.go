package integration

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"stellar.io/stellar/internal/testx"
)

// wantServerForwardsNothingElse checks the server's own filter. The home's rules keep such packets out of the tunnel,
// so the test routes them into it by hand.
func (b *exitCluster) wantServerForwardsNothingElse() {
	const (
		forbiddenPort, otherNetworkPort, allowedPort = 9080, 9082, 9084

		secondAddress, privateAddress, neighbourAddress = "192.0.2.3", "192.168.77.1", "192.168.77.2"
	)
	neighbour := testx.NewNetNS(b.t)
	b.server.host.Run(b.t, "sh", "-ec", fmt.Sprintf(`ip address add %s/32 dev eth0
		ip link add private type veth peer name eth0 netns %s; ip address add %s/24 dev private; ip link set private up`,
		secondAddress, neighbour.Name, privateAddress))
	neighbour.Run(b.t, "sh", "-ec", "ip address add "+neighbourAddress+"/24 dev eth0; ip link set eth0 up")
	atNeighbour := newPacketCounter(b.t, neighbour, onArrival)
	atServer, inServer := newPacketCounter(b.t, b.server.host, onArrival), newPacketCounter(b.t, b.server.host, onDelivery)

	transit, otherLease := b.sourceInTunnel(atServer), b.home.await("other", "attached").Address
	b.atHome(fmt.Sprintf(`ip route add default dev %s table 200; ip rule add pref 1 iif lo dport %d-%d lookup 200
		nft 'table ip sources { chain out { type nat hook postrouting priority 50
			meta l4proto { tcp, udp } th dport { %[4]d, %[5]d } snat to %[6]s
			meta l4proto { tcp, udp } th dport %[2]d-%[3]d snat to %[7]s
		}; }'`, b.home.wgName, forbiddenPort, allowedPort+1, otherNetworkPort, otherNetworkPort+1, otherLease, transit))()
	defer b.atHome("ip rule del pref 1; nft delete table ip sources")()
	send := func(port int, addresses ...string) (stop func()) {
		return b.home.background(b.home.host, probe, append([]string{"send", sendInterval.String(), strconv.Itoa(port)}, addresses...)...)
	}

	// The server does forward such packets if their source and their destination are allowed.
	stop := send(allowedPort, recipientAddress)
	b.awaitArrivals("packets routed by hand", exitAddress, sender{name: "the host", port: allowedPort})
	stop()

	reachServer := func(source string, port int, address string) {
		before := atServer.read()
		defer send(port, address)()
		b.server.eventually("the server gets packets for "+address+" from "+source, func() error {
			time.Sleep(countInterval)
			if counts := atServer.read().since(before); counts[packetKey{source, port}] < 50 {
				return fmt.Errorf("the packets by source and port: %v", counts)
			}
			return nil
		})
	}
	for _, address := range []string{exitAddress, secondAddress, privateAddress, neighbourAddress} {
		before := inServer.read()
		reachServer(transit, forbiddenPort, address)
		if counts := inServer.read().since(before).to(forbiddenPort); len(counts) > 0 {
			b.t.Errorf("the exit leads to the server's own services at %s: %v", address, counts)
		}
	}
	if counts := atNeighbour.read(); len(counts) > 0 {
		b.t.Errorf("the exit leads to the server's private network: %v", counts)
	}
	reachServer(otherLease, otherNetworkPort, recipientAddress)
	if counts := b.counter.read().to(otherNetworkPort); len(counts) > 0 {
		b.t.Errorf("the server forwards for a network without an exit: %v", counts)
	}
}

// sourceInTunnel returns the source address with which the routed senders' packets reach the server.
func (b *exitCluster) sourceInTunnel(atServer packetCounter) (source string) {
	b.server.eventually("the server counts a sender's packets", func() error {
		for a := range atServer.read().to(b.routed[0].port) {
			source = a.source
			return nil
		}
		return errors.New("no packet has arrived")
	})
	return source
}
