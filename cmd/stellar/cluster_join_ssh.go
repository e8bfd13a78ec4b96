package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/provision"
)

// overSSH logs in to a server by SSH, creates a token there, and joins the cluster with it. If address is empty,
// overSSH tries the server's known addresses.
func (c *clusterJoin) overSSH(ctx context.Context, cl *client.Client, address string, stdout, stderr io.Writer) error {
	if err := c.validate(); err != nil {
		return err
	}
	statusCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own, err := cl.Status(statusCtx)
	if err != nil {
		return err
	}
	server, err := c.connect(ctx, stderr)
	if err != nil {
		return err
	}
	defer server.Close()
	node, err := c.inspectServer(ctx, server, own)
	if err != nil {
		return err
	}
	addresses := []string{address}
	if address == "" {
		// Try the SSH host name first, because it also works if the server is behind a NAT or changes its address.
		//
		// An error from SplitHostPort is harmless. With an empty port, candidateAddress returns "", and tryAddresses skips
		// empty addresses.
		_, port, _ := net.SplitHostPort(node.Address)
		addresses = []string{candidateAddress(server.HostName(ctx), port), node.Address, candidateAddress(addrCell(server.Server), port)}
	}
	joined, err := c.joinAt(ctx, cl, server, addresses, isMember(own))
	if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeUnreachable && e.Hint == "" {
		return e.WithHint("open the control node's TCP port in its firewall, or add an address that this machine can reach: stellar cluster join --ssh " + c.destination + " HOST:PORT")
	}
	if err != nil {
		return err
	}
	readyCtx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	err = c.steps.run("Waiting for node "+joined.Node, func() error {
		return c.app.poll(readyCtx, joined.Node+" has joined, but is not ready", readyNow(cl, nil))
	})
	if err != nil {
		return err
	}
	return c.finish(ctx, cl, stdout, joined, node.Name)
}

// inspectServer returns the node that runs on the remote machine. It fails if the local node cannot join the cluster
// through that node. The last argument is the local node's status.
//
// It uses sudo only if the remote user has no access to the agent's socket.
func (c *clusterJoin) inspectServer(ctx context.Context, server provision.Machine, own api.StatusReport) (node api.Node, err error) {
	var status api.StatusReport
	if err = server.Call(ctx, &status, "status"); api.CodeOf(err) == api.CodeDenied {
		if err := server.Sudo(ctx); err != nil {
			return node, err
		}
		err = server.Call(ctx, &status, "status")
	}
	switch {
	case status.Node == "" && err != nil: // `stellar status` also fails for an unhealthy agent, but then it prints a report.
		return node, err
	case status.Cluster == "":
		return node, api.Errorf(api.CodeNotInitialized, "%s is not a member of a cluster", c.destination).WithHint("on " + status.Node + ": `stellar cluster init`")
	case !isMember(own): // a node that has left may join any cluster
	case own.Cluster != status.Cluster:
		return node, api.Errorf(api.CodeConflict, "this node is a member of another cluster, %s", own.Cluster).WithHint("leave it first: `stellar cluster leave`")
	default:
		c.replace = "" // This node has already joined, so there is no member left to replace.
	}
	if err := server.Call(ctx, &node, "node", "inspect", "--", status.Node); err != nil {
		return node, err
	}
	if !isServer(node) {
		var list struct{ Items []api.Node }
		_ = server.Call(ctx, &list, "node", "ls") // Without the list, the hint names no node.
		return node, api.Errorf(api.CodeDenied, "%s cannot create tokens, so no machine can join through it", c.destination).
			WithHint("give --ssh the address of " + serversText(list.Items))
	}
	return node, nil
}

// isMember reports whether the node with this status belongs to a cluster, and is not fenced.
func isMember(status api.StatusReport) bool {
	fence, _ := status.Check(cause.CheckMembership)
	return status.Cluster != "" && fence.State != api.Err
}

// joinAt joins at the first address that answers. A member needs a token only if its certificate has expired, or if the
// server reveals that the member was removed. Both are conflicts for a join without a token.
func (c *clusterJoin) joinAt(ctx context.Context, cl *client.Client, server provision.Machine, addresses []string, isMember bool) (api.Joined, error) {
	if isMember {
		joined, err := c.joinWithToken(ctx, cl, addresses, "")
		if api.CodeOf(err) != api.CodeConflict {
			return joined, err
		}
	}
	return c.joinWithNewToken(ctx, cl, server, addresses)
}

func (c *clusterJoin) joinWithNewToken(ctx context.Context, cl *client.Client, server provision.Machine, addresses []string) (api.Joined, error) {
	var token api.NewToken
	var warning string
	if err := c.steps.run("Creating a token", func() (err error) { token, warning, err = server.CreateToken(ctx, c.role); return err }); err != nil {
		return api.Joined{}, fmt.Errorf("create a token: %w", err)
	}
	if warning != "" {
		c.steps.say("warning: " + warning)
	}
	defer func() {
		if ctx.Err() != nil {
			return // The server revokes the token when the SSH session ends.
		}
		if err := server.RevokeToken(ctx, token.ID); err != nil {
			c.warnUnrevoked(token.ID, err)
		}
	}()
	return c.joinWithToken(ctx, cl, addresses, token.Secret)
}

func (c *clusterJoin) joinWithToken(ctx context.Context, cl *client.Client, addresses []string, token api.Secret) (api.Joined, error) {
	return c.tryAddresses(ctx, addresses, token, func(ctx context.Context, spec api.JoinSpec) (api.Joined, error) {
		ctx, cancel := context.WithTimeout(ctx, waitTimeout)
		defer cancel()
		return c.join(ctx, cl, spec)
	})
}
