package settings

import (
	"context"
	"errors"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
	"stellar.io/stellar/routes"
)

// setEncrypt changes the setting encrypt.
func setEncrypt(ctx context.Context, cluster Cluster, value string) error {
	switch value {
	case ipam.EncryptAlways:
		return cluster.Propose(ctx, ipam.Set{Key: ipam.SettingEncrypt, Value: value})
	case ipam.EncryptAuto, ipam.EncryptRemote:
	default:
		return api.Errorf(api.CodeInvalid, "encrypt must be auto, remote or always, not %q", value)
	}
	if err := (pathChange{encrypt: value}).refuseLostExit(cluster); err != nil {
		return err
	}
	err := cluster.Propose(ctx, ipam.SetEncrypt{Value: value})
	if value == ipam.EncryptAuto && errors.Is(err, raftstore.ErrOldMember) && !distinguishesAuto(cluster) {
		// Older members take the same paths without a value, and the leader stores the value after the upgrade.
		return cluster.Propose(ctx, ipam.Set{Key: ipam.SettingEncrypt})
	}
	return err
}

// distinguishesAuto reports whether encrypt=auto and encrypt=remote give some pair of nodes different paths.
func distinguishesAuto(cluster Cluster) (differ bool) {
	cluster.View(func(s *ipam.State) {
		var sides []routes.Side
		for n := range s.Nodes() {
			if n.Removed || n.Role == ipam.RoleRouter {
				continue
			}
			side := routes.SideOf(s, n.ID)
			for _, other := range sides {
				auto, _ := routes.Between(side, other, routes.Policy{EncryptPublic: true})
				remote, _ := routes.Between(side, other, routes.Policy{})
				differ = differ || auto != remote
			}
			sides = append(sides, side)
		}
	})
	return differ
}
