package settings

import (
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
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
	return cluster.Propose(ctx, ipam.SetEncrypt{Value: value})
}
