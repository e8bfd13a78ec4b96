package docker

import (
	"strings"

	"stellar.io/stellar/internal/engine"
)

// sayDiscovered lists the containers that are about to appear in the discovery of a Stellar network. It returns the
// action that the user must confirm, as an argument for engine.Env.Confirm, or "" if there are no containers.
func sayDiscovered(env *engine.Env, stellarNetwork string, containers []string) (action string) {
	if len(containers) == 0 {
		return ""
	}
	env.Say("Network %s has discovery, so a proxy on any machine can read the labels of these containers and serve them: %s.",
		stellarNetwork, strings.Join(containers, ", "))
	return "show these containers to the proxies of " + stellarNetwork
}
