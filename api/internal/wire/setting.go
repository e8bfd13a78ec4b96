package wire

import (
	"stellar.io/stellar/api"
	stellarv1 "stellar.io/stellar/api/stellar/v1"
)

// FromSetting makes the message of a setting.
func FromSetting(s api.Setting) *stellarv1.Setting {
	m := &stellarv1.Setting{Key: text(s.Key), Value: text(s.Value), Override: s.Override}
	if s.Warning != nil {
		m.Warning = fromFinding(*s.Warning)
	}
	return m
}

// ToSetting reads a setting.
func ToSetting(m *stellarv1.Setting) api.Setting {
	s := api.Setting{Key: m.GetKey(), Value: m.GetValue(), Override: m.GetOverride()}
	if m.GetWarning() != nil {
		s.Warning = new(toFinding(m.GetWarning()))
	}
	return s
}
