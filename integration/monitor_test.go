package integration

import (
	"encoding/json"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
)

// twoHomes is a public server and two machines behind different NATs. Each has a container app-NAME.
type twoHomes struct {
	server, b, c *node
	site         *lanSite // of b
	address      map[*node]string
}

// addresses returns those of the machines' containers, sorted.
func (h *twoHomes) addresses(of ...*node) (list []string) {
	for _, m := range of {
		list = append(list, h.address[m])
	}
	slices.Sort(list)
	return list
}

// sees waits until `node ls` shows another machine as "STATUS PATH MACHINE", with a round trip.
func (m *node) sees(other *node, want string) {
	m.t.Helper()
	m.eventually(fmt.Sprintf("%s sees %s as %s", m.name, other.name, want), func() error {
		var list struct{ Items []api.Node }
		if err := json.Unmarshal([]byte(m.cli("node", "ls", "-o", "json")), &list); err != nil {
			return err
		}
		for _, n := range list.Items {
			if n.Name == other.name && n.Status+" "+n.Path+" "+n.Machine == want && n.RoundTripMs > 0 && n.LastAnswerMs > 0 {
				return nil
			}
		}
		return fmt.Errorf("%+v", list.Items)
	})
}
