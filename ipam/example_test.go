package ipam_test

import (
	"errors"
	"fmt"
	"log"
	"net/netip"

	"stellar.io/stellar/ipam"
)

// This example gives a node a subnet, and leases one address in it. In a cluster, Raft orders the encoded entries, and
// each node applies them to its own State.
func Example() {
	state := ipam.New()
	var index uint64
	apply := func(command ipam.Command) ipam.Result {
		entry, err := ipam.Envelope{Commands: []ipam.Command{command}}.Encode()
		if err != nil {
			log.Fatal(err)
		}
		index++
		outcome, err := state.Apply(index, entry)
		if err != nil {
			log.Fatal(err) // The entry is unreadable. A refused command is reported in its Result instead.
		}
		return outcome.Results[0]
	}

	const node = ipam.NodeID("00112233445566778899aabbccddeeff")
	for _, command := range []ipam.Command{
		ipam.InitCluster{
			ClusterID: "c0ffee00c0ffee00c0ffee00c0ffee00",
			Network:   ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("10.64.0.0/12"), SubnetBits: 22,
		},
		ipam.RegisterNode{Node: node, Name: "a", MachineID: "machine-a", Address: "192.168.1.11:9640", Version: ipam.VersionOf("v1.0.0"), Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: node, Network: ipam.DefaultNetwork},
	} {
		if result := apply(command); result.Err != nil {
			log.Fatal(result.Err)
		}
	}

	for subnet := range state.SubnetsOf(node) {
		fmt.Println("node a holds", subnet.Prefix)

		// The fence proves that the command comes from the node that holds the subnet.
		bind := ipam.BindLease{
			Fence: subnet.Fence(),
			Addr:  netip.MustParseAddr("10.64.0.2"),
			Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "web", Created: 1, Interface: "eth0"},
		}
		fmt.Println("web gets", apply(bind).Addr)

		bind.Owner.ID = "db"
		if errors.Is(apply(bind).Err, ipam.ErrAddressTaken) {
			fmt.Println("db cannot get the same address")
		}
	}
	// Output:
	// node a holds 10.64.0.0/22
	// web gets 10.64.0.2
	// db cannot get the same address
}
