package nerdctlstate

import (
	"regexp"
	"strings"
)

// OneOffSuffix marks containers created by `stellar compose run`. For the service web, the label
// com.docker.compose.service is then "web:run".
const OneOffSuffix = ":run"

var oneOffName = regexp.MustCompile(`-run-[0-9a-f]{12}$`)

// IsOneOff reports whether a container was created by `compose run`. Plain nerdctl and earlier Stellar releases do not
// add OneOffSuffix to the label, so their one-off containers are recognized by name.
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
