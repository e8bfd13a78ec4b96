package events_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"

	"stellar.io/stellar/events"
)

// queue is a Sink that queues the containers to inspect. The methods of a Sink must not block, so a full queue drops a
// key. The next listing brings that key again.
type queue chan events.Key

func (q queue) add(key events.Key) {
	select {
	case q <- key:
	default:
	}
}

func (q queue) Hint(h events.Hint) { q.add(h.Key) }

func (q queue) Synced(l events.Listing) {
	for _, c := range l.Containers {
		q.add(c.Key)
	}
}

func (q queue) Connected(connected bool, err error) {
	if !connected {
		log.Print("waiting for containerd: ", err)
	}
}

// This program prints each container that exists or is created, with its label "app", until you press Ctrl-C. It needs
// access to containerd's socket, which usually means root.
func Example() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	cfg := events.DefaultConfig()
	cfg.Address = cmp.Or(os.Getenv("CONTAINERD_ADDRESS"), cfg.Address)
	client, err := events.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	keys := make(queue, 1024)
	go func() {
		defer close(keys)
		_ = client.Run(ctx, keys) // Run reconnects by itself, and returns only when ctx ends.
	}()

	printed := map[events.Key]bool{}
	for key := range keys {
		// An event can be late or doubled, so ask containerd for the container's present state.
		container, err := client.Look(ctx, key)
		switch {
		case errors.Is(err, events.ErrNotFound):
			delete(printed, key)
		case err != nil:
			log.Printf("inspect %s: %v", key, err)
		case !printed[key]:
			printed[key] = true
			fmt.Printf("%s has the label app=%s\n", key, container.Labels["app"])
		}
	}
}
