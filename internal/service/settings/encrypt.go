package settings

import (
	"cmp"
	"context"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/reach"
	"stellar.io/stellar/ipam"
)

// encryptInForce returns the value of encrypt that the nodes follow. If an old store lacks the setting, the nodes choose
// their paths as with encrypt=remote.
func encryptInForce(s *ipam.State) string {
	if reach.DefaultIsDue(s) {
		return ipam.EncryptAuto
	}
	return cmp.Or(s.Setting(ipam.SettingEncrypt), ipam.EncryptRemote)
}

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
