package dockerapi

import (
	"maps"
	"slices"
	"strconv"
	"time"
)

type event struct {
	action    string
	container *Container
	at        time.Time
}

// eventsBetween returns the events that lead from one snapshot to the next.
func eventsBetween(previous, next *snapshot, now time.Time) (events []event) {
	add := func(c *Container, actions ...string) {
		for _, action := range actions {
			events = append(events, event{action, c, now})
		}
	}
	for _, c := range previous.containers {
		if next.byID[c.ID] != nil {
			continue
		}
		if c.HasProcess() {
			add(c, "die")
		}
		add(c, "destroy")
	}
	for _, c := range slices.Backward(next.containers) {
		switch was := previous.byID[c.ID]; {
		case was == nil:
			add(c, "create")
			add(c, actionsBetween(&Container{Name: c.Name}, c)...)
		case was != c:
			add(c, actionsBetween(was, c)...)
		}
	}
	return events
}

// actionsBetween returns the Docker event actions that describe a container's change. A changed address or label is
// reported as a restart, because Traefik reloads the container list only after start, die and health_status events.
func actionsBetween(was, is *Container) (actions []string) {
	if was.Name != is.Name {
		actions = append(actions, "rename")
	}
	sameProcess := was.HasProcess() && is.HasProcess() && was.Since.Equal(is.Since)
	sameRun := sameProcess && was.sameRoute(is)
	if was.HasProcess() && !sameRun {
		actions = append(actions, "die")
	}
	if !is.HasProcess() {
		return actions
	}
	if !sameRun {
		actions = append(actions, "start")
		was = &Container{State: Running, Health: Starting}
	}
	switch {
	case was.State == Running && is.State == Paused:
		actions = append(actions, "pause")
	case was.State == Paused && is.State == Running:
		actions = append(actions, "unpause")
	}
	if is.Health != was.Health && is.Health != "" {
		actions = append(actions, "health_status: "+is.Health)
	}
	return actions
}

type eventMessage struct {
	Type, Action string
	Actor        eventActor
	Scope        string `json:"scope"`
	Time         int64  `json:"time"`
	TimeNano     int64  `json:"timeNano"`
	// Older clients read these three fields.
	Status string `json:"status"`
	ID     string `json:"id"`
	From   string `json:"from"`
}

type eventActor struct {
	ID         string
	Attributes map[string]string
}

func (e event) message() eventMessage {
	c := e.container
	attributes := map[string]string{}
	maps.Copy(attributes, c.Labels)
	attributes["name"], attributes["image"] = c.Name, c.Image
	if e.action == "die" {
		attributes["exitCode"] = strconv.Itoa(c.ExitCode)
	}
	return eventMessage{
		Type: "container", Action: e.action, Actor: eventActor{c.ID, attributes}, Scope: localScope,
		Time: e.at.Unix(), TimeNano: e.at.UnixNano(), Status: e.action, ID: c.ID, From: c.Image,
	}
}
