package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromSetting makes the message of a setting.
func FromSetting(s api.Setting) *stellarv1.Setting {
	return &stellarv1.Setting{Key: text(s.Key), Value: text(s.Value), Override: s.Override}
}

// ToSetting reads a setting.
func ToSetting(m *stellarv1.Setting) api.Setting {
	return api.Setting{Key: m.GetKey(), Value: m.GetValue(), Override: m.GetOverride()}
}
