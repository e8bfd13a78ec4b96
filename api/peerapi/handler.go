package peerapi

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/netip"

	"connectrpc.com/connect"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	peerv1 "stellar.io/stellar/api/stellar/peer/v1"
	"stellar.io/stellar/api/stellar/peer/v1/peerv1connect"
	"stellar.io/stellar/raftstore"
)

// maxCSR bounds a certificate request; real ones have a few hundred bytes.
const maxCSR = 16 << 10

// Backend answers other nodes. A caller was let in by its certificate and by
// the rules before a method is called; a request is passed on to nobody else.
// Errors are those of server.Backend.
type Backend interface {
	Consensus
	Followed
	Hosted
	Linked
	Routing
	Members
	Joins
}

// Consensus is what nodes ask of the leader, or of one that is ahead.
type Consensus interface {
	// Forward executes a request that CheckForward has passed
	// (raftstore.Store.HandleForward) and returns the answer.
	Forward(ctx context.Context, request []byte) (answer []byte, err error)
	// FetchState writes the applied state (raftstore.Store.SnapshotSave).
	FetchState(ctx context.Context, w io.Writer) error
}

// Members are the callers themselves.
type Members interface {
	Announce(ctx context.Context, c Caller, a Announcement) error
	WhoAmI(ctx context.Context, c Caller) (Standing, error)
	// Claim registers c, if need be, as the holder of what it says it holds; the
	// refusals of ipam.RegisterNode and ipam.ClaimHeld. Only the leader does that.
	Claim(ctx context.Context, c Caller, claim Claim) (ClaimAnswer, error)
	// RenewCertificate signs for the identity of c, whatever the request says, and
	// refuses one of another key than it proves. DER, leaf first.
	RenewCertificate(ctx context.Context, c Caller, csr []byte) (chain [][]byte, err error)
	// CAKey returns the cluster's key, PEM, if c is a voter by the state of Raft;
	// api.CodeDenied if it is not.
	CAKey(ctx context.Context, c Caller) ([]byte, error)
}

// Joins are nodes that want to become members.
type Joins interface {
	// Join makes a node a member, or passes the request on to a node that can,
	// unless CallerOf says that it was passed on already. The refusals of
	// ipam.JoinNode; api.CodeInvalid for a clock that is off.
	Join(ctx context.Context, r JoinRequest) (JoinAnswer, error)
}

// Config is what Handler serves.
type Config struct {
	Backend Backend
	// Caller says who is at the other end of the connection that ctx is of, as its
	// verified certificate names it and as the present state leaves its rights. It is
	// asked for each request: a connection lives for a day.
	Caller func(ctx context.Context) (Caller, bool)
	// Relay serves the local API for requests that were passed on
	// (server.Server.Relay); nil: they are refused.
	Relay http.Handler
	// Hosts returns this node's endpoints with their DNS names; nil: the call is refused.
	Hosts  HostsFunc
	Gate   Gate         // of joins that members pass on; nil: no limits
	Logger *slog.Logger // nil discards
	// Containers reports this node's containers for discovery; nil: the call is refused.
	Containers ContainersFunc
	// PublicAddresses returns the host's public addresses; nil: the call is refused.
	PublicAddresses func() ([]netip.Addr, error)
}

// Handler serves members: the Peer service, Join for those who pass it on, and
// the local API behind Relay. Each request is let in by the rules, or refused with
// api.CodeDenied before its body is read.
func Handler(cfg Config) http.Handler {
	h := newHandler(cfg.Backend, cfg.Logger)
	h.hosts, h.containers, h.currentCaller = cfg.Hosts, cfg.Containers, cfg.Caller
	h.publicAddresses = cfg.PublicAddresses
	if cfg.Gate != nil {
		h.gate = cfg.Gate
	}
	opts := rpc.HandlerOptions(h.log)
	mux := http.NewServeMux()
	mux.Handle(peerv1connect.NewPeerHandler(h, opts...))
	mux.Handle(peerv1connect.NewJoinHandler(h, opts...))
	if cfg.Relay != nil {
		mux.Handle("/", cfg.Relay)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, ok := cfg.Caller(r.Context())
		if ok && c.grant(r.URL.Path) != Deny {
			mux.ServeHTTP(w, r.WithContext(WithCaller(r.Context(), c)))
			return
		}
		why, level := outside(c), slog.LevelDebug // its connections end in a moment, which is logged
		if why == nil {
			why, level = denied(c, "node %q may not call %.80q", c.Name, r.URL.Path), slog.LevelWarn
		}
		h.log.Log(r.Context(), level, "node refused", "node", c.Name, "id", c.Node, "procedure", r.URL.Path, "err", why)
		rpc.Refuse(w, r, rpc.Error(why), http.StatusForbidden)
	})
}

type handler struct {
	backend Backend
	joins   Joins
	gate    Gate
	hosts   HostsFunc
	log     *slog.Logger

	containers    ContainersFunc
	currentCaller func(context.Context) (Caller, bool) // Config.Caller

	publicAddresses func() ([]netip.Addr, error)
}

func newHandler(b Backend, log *slog.Logger) *handler {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &handler{backend: b, joins: b, gate: ungated, log: log}
}

// caller returns who Handler has let in.
func caller(ctx context.Context) Caller {
	c, _ := CallerOf(ctx)
	return c
}

func (h *handler) Forward(ctx context.Context, m *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
	c := caller(ctx)
	f, err := raftstore.InspectForward(m.GetRequest())
	if err != nil {
		return nil, rpc.Error(api.Errorf(api.CodeInvalid, "%w", err))
	}
	if err := CheckForward(c, f); err != nil {
		if c.Membership != Unknown { // An unknown node may still be joining, and retries.
			h.log.Warn("forwarded request refused", "node", c.Name, "id", c.Node, "err", err)
		}
		return nil, rpc.Error(err)
	}
	answer, err := h.backend.Forward(ctx, m.GetRequest())
	return &peerv1.ForwardResponse{Answer: answer}, rpc.Error(err)
}

func (h *handler) FetchState(ctx context.Context, _ *peerv1.FetchStateRequest, out *connect.ServerStream[peerv1.FetchStateResponse]) error {
	w := rpc.NewChunkWriter(func(b []byte) error {
		return out.Send(&peerv1.FetchStateResponse{Part: &peerv1.FetchStateResponse_Chunk{Chunk: b}})
	})
	if err := h.backend.FetchState(ctx, w); err != nil {
		return rpc.Error(err)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return out.Send(&peerv1.FetchStateResponse{Part: &peerv1.FetchStateResponse_End{End: &peerv1.StateEnd{Size: w.Size()}}})
}

func (h *handler) Announce(ctx context.Context, m *peerv1.AnnounceRequest) (*peerv1.AnnounceResponse, error) {
	err := h.backend.Announce(ctx, caller(ctx), Announcement{Address: m.GetAddress(), Version: m.GetVersion()})
	return &peerv1.AnnounceResponse{}, rpc.Error(err)
}

func (h *handler) WhoAmI(ctx context.Context, _ *peerv1.WhoAmIRequest) (*peerv1.WhoAmIResponse, error) {
	s, err := h.backend.WhoAmI(ctx, caller(ctx))
	return standingToPB(s), rpc.Error(err)
}

func (h *handler) Claim(ctx context.Context, m *peerv1.ClaimRequest) (*peerv1.ClaimResponse, error) {
	claim, err := claimFromPB(m)
	if err != nil {
		return nil, rpc.Error(err)
	}
	a, err := h.backend.Claim(ctx, caller(ctx), claim)
	return claimAnswerToPB(a), rpc.Error(err)
}

func (h *handler) RenewCertificate(ctx context.Context, m *peerv1.RenewCertificateRequest) (*peerv1.RenewCertificateResponse, error) {
	if err := checkCSR(m.GetCsr()); err != nil {
		return nil, rpc.Error(err)
	}
	chain, err := h.backend.RenewCertificate(ctx, caller(ctx), m.GetCsr())
	return &peerv1.RenewCertificateResponse{Chain: chain}, rpc.Error(err)
}

func (h *handler) CAKey(ctx context.Context, _ *peerv1.CAKeyRequest) (*peerv1.CAKeyResponse, error) {
	c := caller(ctx)
	key, err := h.backend.CAKey(ctx, c)
	if err != nil {
		return nil, rpc.Error(err)
	}
	h.log.Info("sent the CA key to a voter", "node", c.Name, "id", c.Node)
	return &peerv1.CAKeyResponse{Key: key}, nil
}
