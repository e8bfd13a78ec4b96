package server

import (
	"context"
	"net"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/internal/wire"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// HostChecker looks for what keeps packets from containers.
type HostChecker interface {
	// CheckHost looks at this host now, or has all nodes do so, and changes nothing. It
	// works in every state of the node. A node that cannot be asked is named in the
	// report.
	CheckHost(ctx context.Context, allNodes bool) (api.CheckReport, error)
	// CheckPorts finds the rule of this server's firewall that closes its ports for new nodes.
	CheckPorts(ctx context.Context) ([]api.CheckFinding, error)
}

type checkHandler struct{ *Server }

func (h checkHandler) Check(ctx context.Context, m *stellarv1.CheckRequest) (*stellarv1.CheckResponse, error) {
	if m.GetOnlyPorts() {
		found, err := h.backend.CheckPorts(ctx)
		return wire.FromCheck(api.CheckReport{Items: found}), err
	}
	return rpc.Call(ctx, h.backend.CheckHost, m.GetAllNodes(), wire.FromCheck)
}

func (h checkHandler) Now(context.Context, *stellarv1.NowRequest) (*stellarv1.NowResponse, error) {
	return &stellarv1.NowResponse{Time: timestamppb.New(time.Now()), Macs: hardwareAddresses()}, nil
}

// maxMACs bounds what Now lists: a host has a few links of its own.
const maxMACs = 64

// hardwareAddresses are those of the host's own links, not of containers' ends.
func hardwareAddresses() []string {
	links, err := net.Interfaces()
	if err != nil {
		return nil // the caller then knows less
	}
	var out []string
	for _, l := range links {
		if len(l.HardwareAddr) > 0 && !strings.HasPrefix(l.Name, "veth") && len(out) < maxMACs {
			out = append(out, l.HardwareAddr.String())
		}
	}
	return out
}
