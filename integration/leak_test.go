//go:build release

package integration

import (
	"fmt"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestShortLivedContainersLeakNothing: after many containers that exit at once, the agent has
// the goroutines, descriptors, kernel objects and free addresses that it had before.
func TestShortLivedContainersLeakNothing(t *testing.T) {
	t.Parallel()
	const cycles, slack = 60, 5 // Some goroutines and descriptors come and go.
	n := startNode(t, nodeOptions{config: faultConfig})
	n.start("steady") // The first attach opens what the agent then keeps.
	before := n.rests(t, 0)
	const attached = `stellar_attach_total{result="attached",source="label"}`
	had := n.metric(t, attached)
	for i := range cycles {
		if _, err := n.containerd.Output(testx.Run{ID: fmt.Sprint("cycle", i), Labels: networked(), Args: []string{"/bin/true"}}); err != nil {
			t.Fatal(err)
		}
	}
	if n.metric(t, attached) == had {
		t.Error("no container was attached before it exited")
	}
	n.asBefore(t, before)
	n.eventually("goroutines and descriptors are given back", func() error {
		descriptors, goroutines := n.use(t)
		if descriptors > before.descriptors+slack || goroutines > before.goroutines+slack {
			return fmt.Errorf("%d descriptors, were %d; %d goroutines, were %d", descriptors, before.descriptors, goroutines, before.goroutines)
		}
		return nil
	})
	c := n.client()
	n.eventually("all other addresses are free", func() error {
		subnets, err := c.Subnets(t.Context())
		if err == nil && (subnets[0].Used != 1 || subnets[0].Cooling != 0) {
			return fmt.Errorf("%+v", subnets[0])
		}
		return err
	})
}
