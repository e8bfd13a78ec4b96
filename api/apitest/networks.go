package apitest

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// CreateNetwork implements server.Networks. All nodes but one that is called late follow.
func (b *Backend) CreateNetwork(_ context.Context, s api.NetworkSpec) (api.NetworkDetail, error) {
	unlock, err := b.begin("CreateNetwork")
	defer unlock()
	if err != nil {
		return api.NetworkDetail{}, err
	}
	if _, err := b.subnet(); err != nil {
		return api.NetworkDetail{}, err
	}
	c := ipam.CreateNetwork{Name: s.Name, Prefix: s.Subnet, SubnetBits: s.SubnetPrefix, Internal: s.Internal, Namespaces: ipam.JoinNamespaces(s.Namespaces), Exit: s.Exit}
	c.AllowFrom, c.Docker = cmp.Or(s.AllowFrom, ipam.AllowNone), s.Docker
	if c.Namespaces == "" {
		c.Namespaces = "default"
	}
	if c.SubnetBits == 0 {
		c.SubnetBits = 26
	}
	if n, exists := b.state.Network(c.Name); exists {
		c.Prefix = cmp.Or(c.Prefix, n.Prefix)
	}
	if !c.Prefix.IsValid() {
		if c.Prefix, err = b.state.FreePrefix(c.SubnetBits, nil); err != nil {
			return api.NetworkDetail{}, api.Errorf(api.CodeExhausted, "%w", err)
		}
	}
	if err := b.apply(c); err != nil {
		return api.NetworkDetail{}, err
	}
	return b.network(s.Name)
}

// network describes one. The caller has locked b.
func (b *Backend) network(name string) (api.NetworkDetail, error) {
	n, ok := b.state.Network(name)
	if !ok {
		return api.NetworkDetail{}, api.Errorf(api.CodeNotFound, "no network %q", name).WithHint("`stellar network ls` lists the networks")
	}
	a := b.state.Access(name)
	d := api.NetworkDetail{Network: api.Network{
		Name: n.Name, Subnet: n.Prefix, SubnetPrefix: n.SubnetBits, Internal: a.Internal, Namespaces: strings.Fields(a.Namespaces),
		AllowFrom: b.state.AllowFrom(name), Subnets: n.Prefixes(), Project: n.Project.Name, Docker: b.state.InDocker(name),
		Exit: b.state.Exit(name),
	}}
	for g := range b.state.Grants() {
		if g.From == name || g.To == name {
			d.Grants = append(d.Grants, api.GrantOf(g))
		}
	}
	for m := range b.state.Nodes() {
		if sub, ok := b.state.SubnetIn(name, m.ID); ok {
			at := api.NetworkNode{Node: m.Name, Subnet: sub.Prefix, Used: b.state.Usage(sub.SubnetKey).Used, Current: m.Name == NodeName}
			if !at.Current {
				at.Reason = "the node does not answer"
			}
			d.Members, d.Nodes, d.Used = append(d.Members, at), d.Nodes+1, d.Used+at.Used
		}
	}
	return d, nil
}

// Networks implements server.Networks.
func (b *Backend) Networks(context.Context) (out []api.Network, grants []api.NetworkGrant, err error) {
	unlock, err := b.begin("Networks")
	defer unlock()
	if err != nil {
		return nil, nil, err
	}
	c, _ := b.state.Cluster()
	for _, n := range c.Networks {
		d, _ := b.network(n.Name)
		out = append(out, d.Network)
	}
	for g := range b.state.Grants() {
		grants = append(grants, api.GrantOf(g))
	}
	return out, grants, nil
}

// Network implements server.Networks.
func (b *Backend) Network(_ context.Context, name string) (api.NetworkDetail, error) {
	unlock, err := b.begin("Network")
	defer unlock()
	if err != nil {
		return api.NetworkDetail{}, err
	}
	return b.network(name)
}

// changeNetwork applies a command and describes the network that it is about.
func (b *Backend) changeNetwork(method, name string, c ipam.Command) (api.NetworkDetail, error) {
	unlock, err := b.begin(method)
	defer unlock()
	if err == nil {
		err = b.apply(c)
	}
	if err != nil {
		return api.NetworkDetail{}, err
	}
	return b.network(name)
}

// SetNetwork implements server.Networks.
func (b *Backend) SetNetwork(_ context.Context, c api.NetworkChange) (api.NetworkDetail, error) {
	if c.AddSubnet.IsValid() {
		if d, err := b.changeNetwork("SetNetwork", c.Name, ipam.GrowNetwork{Network: c.Name, Prefix: c.AddSubnet}); err != nil {
			return d, err
		}
	}
	return b.changeNetwork("SetNetwork", c.Name, ipam.SetNetwork{Name: c.Name, Internal: c.Internal, Namespaces: ipam.JoinNamespaces(c.Namespaces), AllowFrom: c.AllowFrom, Exit: c.Exit})
}

// AllowNetwork implements server.Networks.
func (b *Backend) AllowNetwork(_ context.Context, g ipam.Grant) (api.NetworkDetail, error) {
	return b.changeNetwork("AllowNetwork", g.To, ipam.AllowNetwork{Grant: g})
}

// DenyNetwork implements server.Networks.
func (b *Backend) DenyNetwork(_ context.Context, g ipam.Grant) (api.NetworkDetail, error) {
	return b.changeNetwork("DenyNetwork", g.To, ipam.DenyNetwork{Grant: g})
}

// RemoveNetwork implements server.Networks.
func (b *Backend) RemoveNetwork(_ context.Context, name string, force bool) error {
	_, err := b.changeNetwork("RemoveNetwork", name, ipam.RemoveNetwork{Name: name, Force: force})
	if e, ok := errors.AsType[*api.Error](err); ok && e.Code == api.CodeNotFound && !errors.Is(err, ipam.ErrNetworkNotFound) {
		return nil // it cannot be described any more
	}
	return err
}

// NetworksInForce implements server.Networks.
func (b *Backend) NetworksInForce(context.Context, uint64) (uint64, string, error) {
	unlock, err := b.begin("NetworksInForce")
	defer unlock()
	return b.state.Index(), "", err
}
