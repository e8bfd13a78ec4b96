package membership

import (
	"context"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/network/dns"
	"stellar.io/stellar/ipam"
)

var _ server.Settings = Admin{}

// encryptAuto is how people write that nothing is set.
const encryptAuto = "auto"

// Settings implements server.Settings.
func (a Admin) Settings(context.Context) ([]api.Setting, error) {
	n, err := a.Ready()
	if err != nil {
		return nil, err
	}
	encrypt, relay := encryptAuto, ""
	var named, routers []api.Setting
	n.Store.View(func(s *ipam.State) {
		if v := s.Setting(ipam.SettingEncrypt); v != "" {
			encrypt = v
		}
		m, _ := s.Node(ipam.NodeID(s.Setting(ipam.SettingRelay)))
		relay = m.Name
		routers = routerSettings(s)
		for name, value := range s.Names() {
			named = append(named, api.Setting{Key: api.SettingName + name, Value: value})
		}
	})
	return append([]api.Setting{{Key: ipam.SettingEncrypt, Value: encrypt}, {Key: ipam.SettingRelay, Value: relay}}, append(routers, named...)...), nil
}

// ChangeSetting implements server.Settings.
func (a Admin) ChangeSetting(ctx context.Context, s api.Setting) error {
	n, err := a.Ready()
	if err != nil {
		return err
	}
	if name, ok := strings.CutPrefix(s.Key, api.SettingName); ok {
		if name, err = dns.ParseName(name); err == nil {
			_, err = dns.ParseRecord(name, strings.Fields(s.Value))
		}
		if err != nil {
			return api.Errorf(api.CodeInvalid, "%w", err)
		}
		return n.Propose(ctx, ipam.Set{Key: ipam.SettingName + name, Value: s.Value})
	}
	if id, ok := strings.CutPrefix(s.Key, api.SettingRouter); ok {
		return n.setRouter(ctx, ipam.NodeID(id), s.Value)
	}
	if s.Key != ipam.SettingEncrypt {
		return api.Errorf(api.CodeInvalid, "%q cannot be set", s.Key).WithHint("stellar cluster set encrypt=always, or encrypt=auto")
	}
	if s.Value != encryptAuto && s.Value != ipam.EncryptAlways {
		return api.Errorf(api.CodeInvalid, "encrypt is auto or always, not %q", s.Value)
	}
	if s.Value == encryptAuto {
		s.Value = ""
	}
	return n.Propose(ctx, ipam.Set{Key: s.Key, Value: s.Value})
}
