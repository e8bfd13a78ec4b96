package control

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"stellar.io/stellar/internal/network/dns/zone"
)

// Feed streams zone updates to the DNS server. It gets each update by calling next with the server's protocol version.
// Feed runs until ctx ends, next fails or the server disconnects, and it always returns an error.
func (c *Client) Feed(ctx context.Context, next func(ctx context.Context, protocol int) (zone.Update, error)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c = newClient(c.path, cancel)
	defer c.Close()
	// Ask the server which protocol version it speaks. The answer holds only for this server process, because a
	// replacement may speak another version. That is why the client above cancels the feed as soon as the server closes
	// a connection.
	status, err := c.Status(ctx)
	if err != nil {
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
		u, err := next(ctx, status.Protocol)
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
