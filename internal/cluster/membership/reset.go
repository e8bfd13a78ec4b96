package membership

import (
	"context"
	"errors"
	"path/filepath"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/atomicfile"
)

// ResetFile is inside the data directory from the decision to reset a removed node until nothing
// of its cluster is left on the host. Whoever loads the node completes the reset first.
const ResetFile = "reset"

// Reset has a removed node restart without anything of its cluster, and returns false for any
// other node. m is nil before the node holds a subnet.
func (n *Self) Reset(ctx context.Context, m *Member) (bool, error) {
	if !errors.Is(n.fence.get(), errRemoved) && (m == nil || m.Removed() == nil) {
		return false, nil
	}
	left, err := n.opts.Host.Leftovers(ctx)
	if err != nil {
		return false, err
	}
	if len(left) > 0 {
		return false, api.Errorf(api.CodeConflict, "containers still run here with addresses of the cluster that this node has left").
			WithHint("stop them and try again; `stellar ps` lists them")
	}
	if err := atomicfile.Write(filepath.Join(n.opts.Config.DataDir, ResetFile), nil, 0o600); err != nil {
		return false, err
	}
	n.log.Info("deleting what is left of the former cluster")
	n.StartAnew()
	return true, nil
}
