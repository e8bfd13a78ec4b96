package nerdctlstate

import (
	"regexp"
	"strings"
)

// OneOffSuffix follows the service in the service label of a container of `stellar compose run`.
const OneOffSuffix = ":run"

var oneOffName = regexp.MustCompile(`-run-[0-9a-f]{12}$`)

// IsOneOff reports whether `compose run` has created a container. Plain nerdctl and earlier releases of Stellar
// show that only in the container's name.
func IsOneOff(serviceLabel, name string) bool {
	return strings.HasSuffix(serviceLabel, OneOffSuffix) || oneOffName.MatchString(name)
}

// ComposeService reads a container's compose project and service from its labels. A one-off container has no service.
func ComposeService(label func(key string) string) (project, service string) {
	project, service = label("com.docker.compose.project"), label("com.docker.compose.service")
	if IsOneOff(service, label(Name)) {
		return project, ""
	}
	return project, service
}
