package client_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"
	"os"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/apitest"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
)

// This example creates a cluster, attaches a container and lists the addresses, as `stellar cluster init`,
// `stellar endpoint attach` and `stellar ps` do. To call the machine's real agent, pass api.DefaultAddress to New, and run
// the program as root or as a member of the group stellar.
func Example() {
	address, stop := startTestAgent()
	defer stop()

	ctx := context.Background()
	agent, err := client.New(address)
	if err != nil {
		log.Fatal(err)
	}
	defer agent.Close()

	cluster := api.ClusterSpec{Network: netip.MustParsePrefix("10.64.0.0/12")}
	if _, err := agent.InitCluster(ctx, cluster); err != nil {
		log.Fatal(err)
	}
	web := api.EndpointRef{Namespace: "default", Container: "web"}
	if _, err := agent.Attach(ctx, api.AttachRequest{Ref: web}); err != nil {
		log.Fatal(err)
	}
	endpoints, err := agent.Endpoints(ctx, "")
	if err != nil {
		log.Fatal(err)
	}
	for _, e := range endpoints {
		fmt.Println(e.Container, "has", e.Address, "in the network", e.Network)
	}

	// Each error has a code, so a program need not read its message.
	other := api.ClusterSpec{Network: netip.MustParsePrefix("10.80.0.0/12")}
	if _, err := agent.InitCluster(ctx, other); api.CodeOf(err) == api.CodeConflict {
		fmt.Println("the cluster exists already")
	}
	// Output:
	// web has 10.64.0.2 in the network default
	// the cluster exists already
}

// startTestAgent serves the agent's API from memory, on a socket in a temporary directory. The agent knows one
// container, web.
func startTestAgent() (address string, stop func()) {
	dir, err := os.MkdirTemp("", "stellar-example")
	if err != nil {
		log.Fatal(err)
	}
	socket := filepath.Join(dir, "stellar.sock")
	listener, err := server.Listen(socket, "")
	if err != nil {
		log.Fatal(err)
	}
	backend := apitest.New(nil)
	backend.PutContainer(api.ContainerRef{Namespace: "default", Container: "web"}, api.Asked{})
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		if err := server.New(backend, nil).Run(ctx, listener); err != nil {
			log.Print(err)
		}
	}()
	return "unix://" + socket, func() {
		cancel()
		<-stopped
		if err := os.RemoveAll(dir); err != nil {
			log.Print(err)
		}
	}
}
