package labels

import (
	"cmp"
	"strconv"
	"strings"

	"stellar.io/stellar/events"
)

// Identity returns what a container has in common with the one that replaces it, within its containerd
// namespace: its compose project, service and replica number, or else its name.
func Identity(c *events.Container, t Trust) string {
	name := cmp.Or(Name(c, t), c.ID)
	project, service := OfUser(c, t, composeProject), OfUser(c, t, composeService)
	replica := strings.TrimPrefix(name, project+"-"+service+"-") // nerdctl has no label for it
	if d := c.Docker; d != nil {
		project, service, replica = d.Project, d.Service, d.Replica
	}
	if !composeName.MatchString(project) || !composeName.MatchString(service) || strings.HasPrefix(replica, "run-") {
		return name
	}
	if _, err := strconv.Atoi(replica); err != nil {
		replica = "1" // it has a container_name
	}
	return project + "/" + service + "/" + replica
}
