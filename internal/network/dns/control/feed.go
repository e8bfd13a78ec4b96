package control

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"stellar.io/stellar/internal/network/dns/zone"
)

// Feed streams zone updates to the DNS server. It gets each update by calling next.
// Feed runs until ctx ends, next fails or the server disconnects, and it always returns an error.
func (c *Client) Feed(ctx context.Context, next func(context.Context) (zone.Update, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c = newClient(c.path, cancel)
	defer c.Close()
	// Building the first update is expensive, so check first that a server answers. The client above cancels the feed as
	// soon as that server closes a connection.
	if _, err := c.Status(ctx); err != nil {
		return err
	}
	r, w := io.Pipe()
	ended := make(chan struct{})
	go func() {
		_, err := c.call(ctx, http.MethodPost, PathFeed, r)
		if err == nil {
			err = errors.New("the server has ended the feed")
		}
		r.CloseWithError(err)
		close(ended)
		cancel()
	}()
	out := json.NewEncoder(w)
	for seq := uint64(1); ; seq++ {
		u, err := next(ctx)
		u.Seq = seq
		if err == nil {
			err = out.Encode(u)
		}
		if err != nil {
			w.CloseWithError(err)
			<-ended
			return err
		}
	}
}
