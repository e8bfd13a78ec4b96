// Package attachments answers those who ask for a network by other means than labels: CNI
// plugins, `stellar endpoint attach`, and runtimes that wait for a container's network.
package attachments

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/endpoints"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// ProbeNetwork is the CNI network name reserved for the endpoints of `stellar connectivity test`.
const ProbeNetwork = netsetup.ProbeNamespace

// Backend implements server.Attachments.
type Backend struct {
	Name  string // the node's
	Parts service.Ready
}

var _ server.Attachments = (*Backend)(nil)

// Containers implements server.Attachments.
func (b *Backend) Containers(context.Context) ([]api.Endpoint, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	var out []api.Endpoint
	for key, name := range p.Directory.Names() {
		out = append(out, api.Endpoint{Namespace: key.Namespace, Container: key.ID, Name: name})
	}
	return out, nil
}

// Attach implements server.Attachments.
func (b *Backend) Attach(ctx context.Context, r api.AttachRequest) (api.Endpoint, error) {
	p, err := b.Parts()
	if err != nil {
		return api.Endpoint{}, err
	}
	e, err := p.Agent.Attach(ctx, agent.Request{
		Key:    events.Key{Namespace: r.Ref.Namespace, ID: r.Ref.Container},
		Ifname: r.Ref.Ifname, Realm: r.Ref.Network, Address: r.Address, MAC: r.MAC, Hostname: r.Hostname, MTU: r.MTU, Publish: r.Publish,
	})
	return endpoints.Describe(b.Name, e), attachmentError(err)
}

// Detach implements server.Attachments.
func (b *Backend) Detach(ctx context.Context, ref api.EndpointRef) (api.Endpoint, error) {
	p, err := b.Parts()
	if err != nil {
		return api.Endpoint{}, err
	}
	all := endpoints.FindAll(p.Directory, ref)
	if len(all) == 0 {
		return api.Endpoint{}, api.Errorf(api.CodeNotFound, "no endpoint of container %s", ref)
	}
	if external.IsOwner(all[0].Owner) {
		name := all[0].Owner.ID
		return api.Endpoint{}, api.Errorf(api.CodeConflict, "%s is an external service", name).WithHint(external.RemoveCommand(name))
	}
	if slices.ContainsFunc(all, func(e agent.Endpoint) bool { return e.Source == agent.SourceCNI }) {
		return api.Endpoint{}, api.Errorf(api.CodeConflict, "%s was attached through CNI, and only its CNI client can detach it", ref).
			WithHint("remove the container with the client that created it")
	}
	return endpoints.Describe(b.Name, all[0]), attachmentError(p.Agent.DetachNetwork(ctx, all[0].Key, ref.Network))
}

// AddAttachment implements server.Attachments.
func (b *Backend) AddAttachment(ctx context.Context, s api.AttachmentSpec) (api.AttachmentResult, error) {
	p, err := b.Parts()
	if err != nil {
		return api.AttachmentResult{}, err
	}
	if err := checkAttachment(s.Attachment); err != nil {
		return api.AttachmentResult{}, err
	}
	r := request(s.Attachment)
	r.Address, r.MAC, r.Hostname, r.MTU, r.Publish = s.Address, s.MAC, s.Hostname, s.MTU, s.Publish
	r.Realm, r.Aliases, r.Name = s.StellarNetwork, s.Aliases, s.Name
	e, err := p.Agent.Add(ctx, r)
	if errors.Is(err, events.ErrNotConnected) {
		// At boot, containerd restarts containers before the agent has connected to it. This code makes the plugin retry.
		return api.AttachmentResult{}, api.Errorf(api.CodeUnhealthy, "%w", err)
	}
	if err != nil {
		return api.AttachmentResult{}, attachmentError(err)
	}
	n := p.Networks.Of(e.Address)
	out := api.AttachmentResult{
		Address: netip.PrefixFrom(e.Address, n.Subnet.Prefix.Bits()), Gateway: n.Gateway(),
		Network: n.Prefix, Subnet: n.Subnet.Prefix,
	}
	// A routed interface has a /32. A plugin that only takes an address of the default network gets its subnet.
	if n.Mode() == ipam.ModeRouted && (!s.IPAMOnly || !n.First()) {
		out.Address = netip.PrefixFrom(e.Address, e.Address.BitLen())
	}
	if e.Reason != "" && !s.IPAMOnly {
		out.Warnings = []string{e.Reason}
	}
	if s.IPAMOnly {
		return out, nil
	}
	out.MAC, out.HostIfname, out.Ifname, out.DefaultRoute, out.MTU = e.MAC, e.HostIfname, e.Ifname, e.DefaultRoute, e.MTU
	if out.MTU == 0 {
		out.MTU = p.Net.MTU()
	}
	if a := e.IPv6Address; a.IsValid() {
		out.IPv6Address, out.IPv6Network = netip.PrefixFrom(a, a.BitLen()), netip.PrefixFrom(a, ula.Bits).Masked()
		out.IPv6Gateway, out.IPv6DefaultRoute = netsetup.IPv6Gateway, e.DefaultRoute
	} else if e.IPv6Reason != "" {
		out.Warnings = append(out.Warnings, "no IPv6 address: "+e.IPv6Reason)
	}
	out.DNSServers, out.DNSSearch = p.Resolver(e.Network)
	return out, nil
}

// checkAttachment refuses a name that no attachment can have.
func checkAttachment(a api.Attachment) error {
	for _, part := range []struct{ what, value string }{
		{"network", a.Network}, {"container id", a.ContainerID}, {"interface name", a.Ifname},
	} {
		if part.value == "" {
			return api.Errorf(api.CodeInvalid, "the attachment has no %s", part.what)
		}
	}
	return checkNetworkName(a.Network)
}

// checkNetworkName refuses the names of CNI networks under which the agent keeps its own endpoints.
func checkNetworkName(name string) error {
	if name == ProbeNetwork || name == external.Namespace {
		return api.Errorf(api.CodeInvalid, "the network name %s is reserved for the agent", name).WithHint("give the CNI network another name")
	}
	return nil
}

// DelAttachment implements server.Attachments.
func (b *Backend) DelAttachment(ctx context.Context, a api.Attachment) (bool, error) {
	p, err := b.Parts()
	if err != nil {
		return false, err
	}
	if err := checkAttachment(a); err != nil {
		return false, err
	}
	found, err := p.Agent.Del(ctx, request(a))
	return found, attachmentError(err)
}

// CheckAttachment implements server.Attachments.
func (b *Backend) CheckAttachment(ctx context.Context, c api.AttachmentCheck) error {
	p, err := b.Parts()
	if err != nil {
		return err
	}
	if err := checkAttachment(c.Attachment); err != nil {
		return err
	}
	r := request(c.Attachment)
	r.Address, r.MAC = c.Address, c.MAC
	if err = p.Agent.Verify(ctx, r); err == nil && c.IPv6Address.IsValid() {
		err = p.Agent.VerifyIPv6(r)
	}
	if errors.Is(err, events.ErrNotFound) {
		return api.Errorf(api.CodeNotFound, "no attachment %s of %s", c.Ifname, c.ContainerID)
	}
	return attachmentError(err)
}

// AttachmentsReady implements server.Attachments.
func (b *Backend) AttachmentsReady(context.Context) error {
	p, err := b.Parts()
	if err != nil {
		return err
	}
	if err := p.Barred(); err != nil {
		return api.Errorf(api.CodeConflict, "%w", err)
	}
	return nil
}

// CollectAttachments implements server.Attachments.
func (b *Backend) CollectAttachments(ctx context.Context, network string, ipamOnly bool, valid []api.Attachment) ([]string, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	if network == external.Namespace {
		return nil, checkNetworkName(network)
	}
	type name struct{ id, ifname string }
	known := make(map[name]bool, len(valid))
	for _, a := range valid {
		known[name{a.ContainerID, a.Ifname}] = true
	}
	collected, err := p.Agent.CollectUnknown(ctx, network, ipamOnly, func(id, ifname string) bool { return known[name{id, ifname}] })
	return collected, attachmentError(err)
}

// Asked implements server.Attachments.
func (b *Backend) Asked(ctx context.Context, c api.ContainerRef) (api.Asked, error) {
	p, err := b.Parts()
	if err != nil {
		return api.Asked{}, err
	}
	wish, err := p.Agent.Asked(ctx, events.Key{Namespace: c.Namespace, ID: c.Container})
	if refused, ok := errors.AsType[*labels.RejectError](err); ok {
		return api.Asked{Wanted: true, Strict: refused.Strict, Rejected: refused.Reason}, nil
	}
	if err != nil || wish == nil {
		return api.Asked{}, attachmentError(err)
	}
	return api.Asked{Wanted: true, Strict: wish.Strict}, nil
}

// AwaitEndpoint implements server.Attachments.
func (b *Backend) AwaitEndpoint(ctx context.Context, c api.ContainerRef, pid int) (api.Awaited, error) {
	p, err := b.Parts()
	if err != nil {
		return api.Awaited{}, err
	}
	e, wanted, err := p.Agent.Await(ctx, events.Key{Namespace: c.Namespace, ID: c.Container}, pid)
	if err != nil || !wanted {
		return api.Awaited{}, attachmentError(err)
	}
	return api.Awaited{Wanted: true, Address: e.Address, Ifname: e.Ifname, Ready: string(e.Grade)}, nil
}

func request(a api.Attachment) agent.Request {
	return agent.Request{
		Source: agent.SourceCNI, Network: a.Network, ContainerID: a.ContainerID, Ifname: a.Ifname, NetNS: a.NetNS, IPAMOnly: a.IPAMOnly,
	}
}

// attachmentError gives an attachment's failure its code.
func attachmentError(err error) error {
	refused, isRefused := errors.AsType[*labels.RejectError](err)
	switch {
	case err == nil:
		return nil
	case isRefused:
		return api.Errorf(api.CodeConflict, "%s", refused.Reason)
	case errors.Is(err, events.ErrNotFound):
		return api.Errorf(api.CodeNotFound, "%w", err)
	case errors.Is(err, netsetup.ErrHostNamespace):
		return api.Errorf(api.CodeDenied, "%w", err)
	case errors.Is(err, netsetup.ErrNotNamespace), errors.Is(err, netsetup.ErrProcessGone), errors.Is(err, os.ErrNotExist):
		return api.Errorf(api.CodeInvalid, "%w", err)
	}
	return err
}
