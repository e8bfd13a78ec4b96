package ipam

import "fmt"

// EncryptLevel is the Level that introduced SetEncrypt.
const EncryptLevel = 9

// The values of SettingEncrypt. A cluster from before EncryptLevel may have no value. It chooses its paths as with
// EncryptRemote until a value is stored.
const (
	// EncryptRemote allows plain packets between the nodes of one link, and through an infrastructure router.
	EncryptRemote = "remote"
	// EncryptAuto is like EncryptRemote, but only for two nodes with private addresses.
	EncryptAuto = "auto"
	// EncryptAlways allows no plain packets. The command Set stores it, so that older members can follow.
	EncryptAlways = "always"
)

// SetEncrypt stores EncryptAuto or EncryptRemote as SettingEncrypt.
type SetEncrypt struct {
	Value string
	// IfUnset keeps a value that is already stored, so that the leader's default never replaces an operator's choice.
	IfUnset bool
}

// needsSetEncrypt reports whether value is a value of SettingEncrypt that only SetEncrypt stores.
func needsSetEncrypt(value string) bool { return value == EncryptAuto || value == EncryptRemote }

func (c SetEncrypt) validate() error {
	if !needsSetEncrypt(c.Value) {
		return fmt.Errorf("%w: encrypt must be %q or %q, not %.64q", ErrInvalid, EncryptAuto, EncryptRemote, c.Value)
	}
	return nil
}

func (c SetEncrypt) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	if !c.IfUnset || t.Setting(SettingEncrypt) == "" {
		t.putSetting(SettingEncrypt, c.Value)
	}
	return Result{}
}
