package integration

import (
	"encoding/json"
	"errors"
	"fmt"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/traefiktest"
)

// publicListHasRoutersOf waits until `stellar port ls --public` is complete, and has every router that the API of the
// Traefik in one of this machine's containers reports at a public port. Traefik needs the setting api.insecure.
func (m *node) publicListHasRoutersOf(container string) {
	m.t.Helper()
	m.eventually("the public list has the routers of "+container, func() error {
		routers, apiErr := traefiktest.Routers(func(path string) (string, error) {
			return m.daemon.do("exec", container, "wget", "-qO-", "http://"+traefiktest.APIAddress+path)
		})
		var view api.PublicView
		text, listErr := m.run("port", "ls", "--public", "-o", "json")
		if err := errors.Join(apiErr, listErr, json.Unmarshal([]byte(text), &view)); err != nil {
			return err
		}
		compared := 0
		for _, port := range view.Items {
			for _, r := range routers {
				if port.Target != container || !leadsToEntryPoint(port, r) {
					continue
				}
				compared++
				if port.Proxy == nil || !r.IsIn(port.Proxy.Routes) {
					return fmt.Errorf("port %s lacks the router %+v:\n%s", port.Listen(), r, text)
				}
			}
		}
		if compared == 0 || len(view.Gaps) > 0 {
			return fmt.Errorf("%d of the routers %v are at a public port, and the gaps are %v", compared, routers, view.Gaps)
		}
		return nil
	})
}

func leadsToEntryPoint(port api.PublicPort, r traefiktest.Router) bool {
	hasNumber := port.ContainerPort <= r.Port && r.Port < port.ContainerPort+port.Count
	return hasNumber && port.Protocol == r.Protocol
}
