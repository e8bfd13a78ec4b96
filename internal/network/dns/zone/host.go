package zone

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// NamespaceOf returns the namespace of an owner of the form NAMESPACE/ID. Docker's namespace counts as the default one,
// because a service may run on both engines.
func NamespaceOf(owner string) string {
	namespace, _, hasNamespace := strings.Cut(owner, "/")
	if !hasNamespace || namespace == "" || dockerstate.PlainNamespace(namespace) == dockerstate.Namespace {
		return ipam.DefaultNamespace
	}
	return namespace
}

// Namespace returns the containerd namespace among whose names the host's names count.
func (h Host) Namespace() string {
	if h.Kind == KindAttachment {
		return ipam.DefaultNamespace
	}
	return NamespaceOf(h.Owner)
}

// IsDocker reports whether the host is a container of Docker.
func (h Host) IsDocker() bool {
	namespace, _, _ := strings.Cut(h.Owner, "/")
	return dockerstate.PlainNamespace(namespace) == dockerstate.Namespace
}

// containerID returns the host's owner without its namespace.
func (h Host) containerID() string { return h.Owner[strings.IndexByte(h.Owner, '/')+1:] }

// Shareable returns a copy of h for other nodes, without the fields that only the container's own node uses.
func (h Host) Shareable() Host {
	h.Search, h.Networks, h.Links, h.Resolvers, h.FallbackNames = nil, nil, nil, nil, nil
	h.HostAddr, h.Plain = netip.Addr{}, false
	return h
}

// WellFormed reports whether the host's names and other strings are valid and short enough for the replicated state.
func (h Host) WellFormed() bool {
	names := slices.Concat(h.ownNames(), h.sharedNames())
	texts := h.Owner + h.Project + h.CNINetwork + h.ComposeService
	if slices.ContainsFunc(names, func(name string) bool { return !ValidName(name) }) {
		return false
	}
	if h.Hostname != "" && !slices.Contains(h.Secondary, h.Hostname) {
		return false
	}
	namesFit := len(strings.Join(names, ",")) <= 2*ipam.MaxNameList+4*maxName
	textsFit := len(texts) <= 4*maxName && max(len(h.Ports), len(h.OwnAliases)) <= ipam.MaxNameList
	return namesFit && textsFit && !strings.ContainsFunc(texts, unicode.IsControl)
}

// Equal reports whether two hosts have the same content. It ignores Kind, which follows from the lease's owner, and which
// an older peer's report lacks.
func (h Host) Equal(o Host) bool {
	sameLocation := h.Addr == o.Addr && h.Network == o.Network && h.Node == o.Node
	sameContainer := h.Name == o.Name && h.Owner == o.Owner && h.Project == o.Project
	if !sameLocation || !sameContainer {
		return false
	}
	sameReadiness := h.Port == o.Port && h.Unready == o.Unready && h.HTTPProbe == o.HTTPProbe
	sameAttachment := h.AAAA == o.AAAA && h.CNINetwork == o.CNINetwork && h.Marks == o.Marks
	if !sameReadiness || !sameAttachment || h.Ports != o.Ports {
		return false
	}
	sameNames := slices.Equal(h.Services, o.Services) && slices.Equal(h.Secondary, o.Secondary) && slices.Equal(h.Aliases, o.Aliases)
	if !sameNames || h.Hostname != o.Hostname || h.OwnAliases != o.OwnAliases {
		return false
	}
	sameSearch := slices.Equal(h.Search, o.Search) && slices.Equal(h.Networks, o.Networks) && maps.Equal(h.Links, o.Links)
	sameResolvers := slices.Equal(h.Resolvers, o.Resolvers) && slices.Equal(h.FallbackNames, o.FallbackNames)
	return sameSearch && sameResolvers && h.HostAddr == o.HostAddr && h.Plain == o.Plain
}
