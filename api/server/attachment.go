package server

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// Attachments are networks that a client asks for and waits for. All methods are
// idempotent and return at ctx's end at the latest.
type Attachments interface {
	// Attach gives a container a network by hand; Detach takes it away, and says
	// what it was. The server has resolved r.Ref to one container. Detach takes
	// ref.Network away, or without one all networks.
	Attach(ctx context.Context, r api.AttachRequest) (api.Endpoint, error)
	Detach(ctx context.Context, ref api.EndpointRef) (api.Endpoint, error)
	// Containers are those of this node that a person may name in an AttachRequest:
	// their namespaces, ids and names alone.
	Containers(ctx context.Context) ([]api.Endpoint, error)

	AddAttachment(ctx context.Context, s api.AttachmentSpec) (api.AttachmentResult, error)
	// DelAttachment reports whether there was anything to take away.
	DelAttachment(ctx context.Context, a api.Attachment) (found bool, err error)
	CheckAttachment(ctx context.Context, c api.AttachmentCheck) error
	// AttachmentsReady returns nil when an AddAttachment would be served.
	AttachmentsReady(ctx context.Context) error
	CollectAttachments(ctx context.Context, network string, ipamOnly bool, valid []api.Attachment) (collected []string, err error)

	Asked(ctx context.Context, c api.ContainerRef) (api.Asked, error)
	// AwaitEndpoint waits for the endpoint in the namespace of the container's init process.
	AwaitEndpoint(ctx context.Context, c api.ContainerRef, pid int) (api.Awaited, error)
}

func (h endpointsHandler) Attach(ctx context.Context, m *stellarv1.EndpointsAttachRequest) (*stellarv1.EndpointsAttachResponse, error) {
	r := wire.ToAttachRequest(m)
	err := checkAddress(m.GetAddress())
	if err == nil {
		r.Ref, err = h.resolveContainer(ctx, r.Ref)
	}
	if err != nil {
		return nil, err
	}
	e, err := h.backend.Attach(ctx, r)
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "endpoint attached on request", "endpoint", r.Ref.String(), "ip", e.Address)
	return &stellarv1.EndpointsAttachResponse{Endpoint: wire.FromEndpoint(e)}, nil
}

func (h endpointsHandler) Detach(ctx context.Context, m *stellarv1.EndpointsDetachRequest) (*stellarv1.EndpointsDetachResponse, error) {
	ref, err := h.resolveDetach(ctx, wire.ToRef(m.GetRef()))
	if err != nil {
		return nil, err
	}
	e, err := h.backend.Detach(ctx, ref)
	if err != nil {
		return nil, err
	}
	h.audit(ctx, "endpoint detached on request", "endpoint", ref.String(), "ip", e.Address)
	return &stellarv1.EndpointsDetachResponse{Endpoint: wire.FromEndpoint(e)}, nil
}

// resolveDetach completes the name of what is to be detached: one endpoint, or without an Ifname
// all of a container's.
func (h endpointsHandler) resolveDetach(ctx context.Context, asked api.EndpointRef) (api.EndpointRef, error) {
	all, err := h.backend.Endpoints(ctx)
	if err != nil {
		return asked, err
	}
	e, err := resolveEndpoint(all, asked)
	ref := e.Ref()
	ref.Network = asked.Network
	switch several := slices.ContainsFunc(all, func(o api.Endpoint) bool { return sameContainer(e)(o) && o.Ifname != e.Ifname }); {
	case several && asked.Ifname == "" && asked.Network == "":
		ref.Ifname = ""
	case several:
		ref.Network = e.Network
	}
	return ref, err
}

// resolveContainer finds the container that the caller means among all of the node's.
func (h endpointsHandler) resolveContainer(ctx context.Context, ref api.EndpointRef) (api.EndpointRef, error) {
	all, err := h.backend.Containers(ctx)
	if err != nil {
		return ref, err
	}
	named := slices.Clone(all)
	slices.SortFunc(named, func(a, b api.Endpoint) int { return strings.Compare(a.Ref().String(), b.Ref().String()) }) // for the error
	e, err := resolveEndpoint(named, api.EndpointRef{Namespace: ref.Namespace, Container: ref.Container})
	if api.CodeOf(err) == api.CodeNotFound {
		err = api.Errorf(api.CodeNotFound, "no container %s on this node", quoted(ref.String())).
			WithHint("`ctr -n NAMESPACE containers ls` and `nerdctl ps -a` show the containers")
	}
	return api.EndpointRef{Namespace: e.Namespace, Container: e.Container, Ifname: ref.Ifname, Network: ref.Network}, err
}

// checkAddress refuses text that is neither empty nor an address: on the wire the
// two would look alike.
func checkAddress(s string) error {
	if s == "" {
		return nil
	}
	_, err := api.ParseAddress(s)
	return err
}

type attachmentsHandler struct{ *Server }

func (h attachmentsHandler) Add(ctx context.Context, m *stellarv1.AttachmentsAddRequest) (*stellarv1.AttachmentsAddResponse, error) {
	if err := checkAddress(m.GetAddress()); err != nil {
		return nil, err
	}
	return rpc.Call(ctx, h.backend.AddAttachment, wire.ToAttachmentSpec(m), wire.FromAttachmentResult)
}

func (h attachmentsHandler) Del(ctx context.Context, m *stellarv1.AttachmentsDelRequest) (*stellarv1.AttachmentsDelResponse, error) {
	found, err := h.backend.DelAttachment(ctx, wire.ToAttachment(m.GetAttachment(), m.GetIpamOnly()))
	return &stellarv1.AttachmentsDelResponse{Found: found}, err
}

func (h attachmentsHandler) Check(ctx context.Context, m *stellarv1.AttachmentsCheckRequest) (*stellarv1.AttachmentsCheckResponse, error) {
	if err := checkAddress(m.GetAddress()); err != nil {
		return nil, err
	}
	err := h.backend.CheckAttachment(ctx, wire.ToAttachmentCheck(m))
	return &stellarv1.AttachmentsCheckResponse{}, err
}

func (h attachmentsHandler) Ready(ctx context.Context, _ *stellarv1.AttachmentsReadyRequest) (*stellarv1.AttachmentsReadyResponse, error) {
	err := h.backend.AttachmentsReady(ctx)
	return &stellarv1.AttachmentsReadyResponse{}, err
}

func (h attachmentsHandler) Collect(ctx context.Context, m *stellarv1.AttachmentsCollectRequest) (*stellarv1.AttachmentsCollectResponse, error) {
	valid := wire.Each(m.GetValid(), func(a *stellarv1.Attachment) api.Attachment { return wire.ToAttachment(a, m.GetIpamOnly()) })
	collected, err := h.backend.CollectAttachments(ctx, m.GetNetwork(), m.GetIpamOnly(), valid)
	if err != nil {
		return nil, err
	}
	if len(collected) > 0 {
		h.audit(ctx, "attachments collected", "network", m.GetNetwork(), "collected", collected)
	}
	return &stellarv1.AttachmentsCollectResponse{Collected: collected}, nil
}

func (h attachmentsHandler) Asked(ctx context.Context, m *stellarv1.AttachmentsAskedRequest) (*stellarv1.AttachmentsAskedResponse, error) {
	return rpc.Call(ctx, h.backend.Asked, api.ContainerRef{Namespace: m.GetNamespace(), Container: m.GetContainer()}, wire.FromAsked)
}

func (h attachmentsHandler) Await(ctx context.Context, m *stellarv1.AttachmentsAwaitRequest) (*stellarv1.AttachmentsAwaitResponse, error) {
	a, err := h.backend.AwaitEndpoint(ctx, api.ContainerRef{Namespace: m.GetNamespace(), Container: m.GetContainer()}, int(m.GetPid()))
	return wire.FromAwaited(a), err
}
