package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
)

// testedPath describes a working network path between the new node and the server that it has joined through.
type testedPath struct {
	Peer      string     `json:"peer"` // the name of the remote node
	Path      string     `json:"path"`
	RoundTrip api.Millis `json:"roundTripMs"`
}

// finish waits until packets pass between this node and peer, and prints the result.
func (j *sshJoin) finish(ctx context.Context, cl *client.Client, stdout io.Writer, joined api.Joined, peer string) error {
	if !joined.Changed {
		j.steps.say(unchangedPrefix + memberAlready(joined))
	}
	for _, warning := range joined.Warnings {
		j.steps.say("warning: " + warning)
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	var proof testedPath
	begun := time.Now()
	err := j.steps.run("Testing the path to "+peer, func() error {
		return j.app.poll(ctx, joined.Node+" has joined, but the path to "+peer+" does not work", func(ctx context.Context) (err error) {
			if proof, err = probePath(ctx, cl, peer, begun); err != nil {
				j.steps.detail(err.Error())
			}
			return err
		})
	})
	if api.CodeOf(err) == api.CodeTimeout {
		return api.Errorf(api.CodeUnhealthy, "%w", err).WithHint("`stellar check` on both machines names the cause, such as a closed UDP port; then repeat this command")
	}
	if err != nil {
		return err
	}
	joined.Warnings = nonNil(joined.Warnings)
	result := struct {
		api.Joined
		Path testedPath `json:"path"`
	}{joined, proof}
	path := fmt.Sprintf("%s to %s, %s ms", proof.Path, peer, milliseconds(time.Duration(proof.RoundTrip)))
	return printObject(j.app, stdout, "Membership", result, joined.Node, append(membershipFields(joined), field{"Path", path}))
}

// probePath tests the route that containers use to reach the peer node. It pings the address that the peer itself has
// in its container subnet.
//
// A firewall may drop pings. The test therefore also passes if the peer has answered the agent's peer monitor since the
// given time.
func probePath(ctx context.Context, cl *client.Client, peer string, since time.Time) (testedPath, error) {
	n, err := cl.Node(ctx, peer)
	if api.CodeOf(err) == api.CodeNotFound || err == nil && !n.Subnet.IsValid() {
		return testedPath{}, notYet{"its subnet is not known yet"}
	}
	if err != nil {
		return testedPath{}, err
	}
	answered := n.RoundTripMs > 0 && n.LastAnswerMs > 0 && n.LastAnswerMs < float64(time.Since(since).Milliseconds())
	routes, err := cl.Routes(ctx)
	if err != nil {
		return testedPath{}, err
	}
	i := slices.IndexFunc(routes, func(r api.Route) bool { return r.Destination == n.Subnet })
	if i < 0 {
		return testedPath{}, notYet{"no route to " + n.Subnet.String()}
	}
	if r := routes[i]; r.State != api.RouteOK {
		return testedPath{}, notYet{fmt.Sprintf("the route to %s is %s: %s", n.Subnet, r.State, orNone(r.Reason))}
	}
	subnet := ipam.Subnet{Mode: ipam.ModeBridge}
	subnet.Prefix = n.Subnet
	if n.Mode == ipam.ModeRouted.String() {
		subnet.Mode = ipam.ModeRouted
	}
	target := reach.HostAddress(subnet).String()
	// The default target is the peer's own address in its container subnet. In routed mode, the peer uses that address
	// only for tunnels, so ping its LAN address if the path is direct. That ping does not test container addresses, but
	// the agents have already verified that the direct path carries them.
	if subnet.Mode == ipam.ModeRouted && routes[i].Via.IsValid() && n.Link.IsValid() {
		target = n.Link.String()
	}
	var pings pingStats
	err = cl.Ping(ctx, api.PingRequest{Target: target, Count: 1, Interval: time.Second, Wait: time.Second, Size: 56}, func(m api.PingMessage) error {
		if m.Reply != nil {
			pings.add(*m.Reply)
		}
		return nil
	})
	proof := testedPath{Peer: peer, Path: routes[i].Path, RoundTrip: api.Millis(pings.min)}
	switch {
	case err != nil || pings.received > 0:
		return proof, err
	case answered && n.Path == proof.Path:
		proof.RoundTrip = api.Millis(n.RoundTripMs * float64(time.Millisecond))
		return proof, nil
	}
	return proof, notYet{fmt.Sprintf("no reply from %s (path %s)", target, orNone(proof.Path))}
}
