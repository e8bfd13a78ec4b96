package cniplugin

import (
	"context"
	"fmt"

	"github.com/containernetworking/cni/pkg/skel"
	"github.com/containernetworking/cni/pkg/types"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/pendingdel"
)

// del deletes an attachment. If no agent serves, del queues the DEL for the next agent and succeeds, because nerdctl
// neither stops nor kills a container after a failed DEL, and podman never repeats one.
func (p *plugin) del(a *skel.CmdArgs) *types.Error {
	c, invalid := p.parseLookup(a.StdinData)
	if invalid != nil {
		return invalid
	}
	timeout, invalid := c.timeout()
	if invalid != nil {
		return invalid
	}
	client, ctx, cancel, invalid := p.dial(c.agentConf)
	if invalid != nil {
		return invalid
	}
	defer cancel()
	attachment := p.attachment(c.Name, a)
	call := func(ctx context.Context) error {
		if _, err := client.Del(ctx, attachment); api.CodeOf(err) != api.CodeNotFound {
			return err
		}
		return nil
	}
	if err := patiently(ctx, func() error { return call(ctx) }); !agentAbsent(err) {
		return fromAgent(err)
	}
	queue, pending := p.pendingDel(c.agentConf, attachment)
	queueErr := queue.Add(pending)

	// An agent reads the queue only at its start, and one may have started since the last call.
	again, cancelAgain := context.WithTimeout(context.Background(), timeout)
	defer cancelAgain()
	err := call(again)
	switch {
	case err == nil:
		return p.cancelPendingDel(c.agentConf, attachment)
	case !agentAbsent(err):
		return fromAgent(err)
	case queueErr != nil:
		return fromAgent(fmt.Errorf("%w, and the DEL cannot be queued: %w", err, queueErr))
	}
	return nil
}

// agentAbsent reports whether err means that the agent does not run, or has not yet begun to attach containers. A
// timeout does not count, because an agent that hangs may go on without reading the queue.
func agentAbsent(err error) bool {
	if err == nil {
		return false
	}
	code := api.CodeOf(err)
	return code == api.CodeUnreachable || code == api.CodeNoLeader || code == api.CodeNotInitialized
}

// pendingDel returns the agent's queue, and the entry for an attachment. The caller has used the agent's address before.
func (p *plugin) pendingDel(c agentConf, a api.Attachment) (pendingdel.Queue, pendingdel.Del) {
	socket, _ := api.SocketPath(c.address(p.getenv)) // A call with an invalid address has failed already.
	return pendingdel.Beside(socket), pendingdel.Del{Network: a.Network, ContainerID: a.ContainerID, Ifname: a.Ifname, NetNS: a.NetNS, IPAMOnly: a.IPAMOnly}
}

// cancelPendingDel removes an attachment's queued DEL after the agent has answered a later call. Otherwise the agent's
// next start would delete an attachment that has been added again.
func (p *plugin) cancelPendingDel(c agentConf, a api.Attachment) *types.Error {
	queue, pending := p.pendingDel(c, a)
	if err := queue.Remove(pending); err != nil {
		return types.NewError(types.ErrIOFailure, "cancel an earlier DEL: "+err.Error(), "")
	}
	return nil
}
