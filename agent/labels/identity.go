package labels

import (
	"cmp"
	"strconv"
	"strings"

	"stellar.io/stellar/events"
)

// Identity returns a name that stays the same when a container is recreated in its containerd namespace. For a compose
// container, the name consists of the project, the service and the replica number. Otherwise it is the container's
// name.
func Identity(c *events.Container, t Trust) string {
	name := cmp.Or(Name(c, t), c.ID)
	project, service := OfUser(c, t, composeProject), OfUser(c, t, composeService)
	replica := strings.TrimPrefix(name, project+"-"+service+"-") // nerdctl has no label for the replica number.
	if d := c.Docker; d != nil {
		project, service, replica = d.Project, d.Service, d.Replica
	}
	if !composeName.MatchString(project) || !composeName.MatchString(service) || strings.HasPrefix(replica, "run-") {
		return name
	}
	if _, err := strconv.Atoi(replica); err != nil {
		replica = "1" // A service that sets container_name has only one replica.
	}
	return project + "/" + service + "/" + replica
}
