package dockernet

import (
	"maps"

	"stellar.io/stellar/api"
)

// predicted returns h with the networks that Docker will have after the decisions are applied, if no step fails.
func predicted(decisions []decision, h host) host {
	h.networks = maps.Clone(h.networks)
	for _, d := range decisions {
		if r := d.replacement; r != nil {
			target := r.target()
			target.ID = "new"
			h.networks[r.From.Name] = target
		}
	}
	return h
}

// outcomeOf describes what a decision has done to a network. saved is the network's record before the decision.
func outcomeOf(name string, d decision, saved record, before, after host) api.DockerNetworkOutcome {
	was, now := before.networks[name], after.networks[name]
	o := api.DockerNetworkOutcome{Name: name, Managed: now.isManaged(), FormerSubnet: was.subnet(), OriginalSubnet: d.record.Original.subnet()}
	o.Blocked, o.BlockedHint = d.blocked.reason, d.blocked.hint
	if now.subnet() != unassigned {
		o.Subnet = now.subnet()
	}
	r := d.record
	if d.replacement != nil {
		r = r.withOutcome(d.replacement, now)
		if was.isManaged() && now.isManaged() {
			o.Blocked = d.replacement.Failure
		}
	}
	if d.replacement != nil && was.exists() {
		for _, c := range before.affected(was) {
			if c.running {
				o.Restarts = append(o.Restarts, api.DockerContainer{Name: c.name, Project: c.labels[composeProjectLabel]})
			}
		}
	}
	if !o.Managed {
		o.Obstacle = r.Obstacle
	}
	if d.blocked.reason != "" && was.isManaged() {
		o.UncertainMACs = before.uncertainMACs(was)
	}
	hasNewObstacle := o.Obstacle != saved.Obstacle && o.Obstacle != connectedObstacle
	o.Changed = now.ID != was.ID || hasNewObstacle
	return o
}

// failureMessages returns a message for each container that the conversion could not bring back. Either a Docker call
// failed, or another program removed the container in the meantime. For example, a systemd unit may react to its
// stopped containers by running `docker compose down`.
func (c *conversion) failureMessages(before, after host) (messages []string) {
	for _, m := range c.Members {
		isGone := after.container(m.ID).id == ""
		switch {
		case isGone && before.container(m.ID).running:
			messages = append(messages, "the container "+m.Name+" ran before its network got new addresses, and another program has removed it; "+
				"start it again in your usual way, such as by its systemd unit")
		case m.Failure != "":
			messages = append(messages, m.failureText()+"; "+startFix(m.Name))
		}
	}
	return messages
}
