package traefik

import (
	"maps"
	"slices"
	"strings"
)

// understoodSettings lists the settings under "providers" that cannot add a router to what Installation.Routes returns.
// Each entry includes its subsections. The list covers Traefik 2.11 and 3; TestEveryProviderSettingIsClassified compares
// it with the flags of the real program.
var understoodSettings = []string{
	// Routes follows these settings.
	"docker.endpoint", "docker.exposedbydefault", "docker.defaultrule", "file.directory", "file.filename", "file.watch",
	// This setting only removes routers.
	"docker.constraints",
	// These settings choose a service's servers.
	"docker.network", "docker.usebindportip", "docker.allowemptyservices",
	// These settings concern the connection to the endpoint.
	"docker.tls", "docker.username", "docker.password", "docker.httpclienttimeout",
	// These settings concern timing, logging, and the choice between routers of equal priority.
	"providersthrottleduration", "docker.swarmmoderefreshseconds", "file.debugloggeneratedtemplate", "precedence",
}

// understoodDefaults lists the switches under "providers" that Installation.Routes follows only at their default value.
// Without "watch", Traefik keeps the routers of containers that no longer exist.
var understoodDefaults = map[string]bool{"docker.watch": true, "docker.swarmmode": false}

// UnfollowedSettings returns the sorted names of the settings through which Traefik may get routers that
// Installation.Routes omits. A provider or a provider's setting counts unless it is known to be harmless.
func (s Static) UnfollowedSettings() []string {
	names := map[string]bool{}
	if s.hasSection("hub") { // Traefik Hub has providers of its own.
		names["hub"] = true
	}
	for key := range s {
		path, isOfProvider := strings.CutPrefix(key, "providers.")
		if !isOfProvider {
			continue
		}
		if setting := providerSetting(path); !s.understands(setting) {
			names["providers."+setting] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// providerSetting shortens a path under "providers" to a setting of the Docker or the file provider, or else to the name
// of the provider.
func providerSetting(path string) string {
	parts := strings.Split(path, ".")
	if len(parts) > 1 && isFollowedProvider(parts[0]) {
		return parts[0] + "." + parts[1]
	}
	return parts[0]
}

func isFollowedProvider(name string) bool { return name == "docker" || name == "file" }

func (s Static) understands(setting string) bool {
	key := "providers." + setting
	if byDefault, isSwitch := understoodDefaults[setting]; isSwitch {
		return s.flag(key, byDefault) == byDefault
	}
	isDisabledProvider := !strings.Contains(setting, ".") && !s.flag(key, true)
	return isFollowedProvider(setting) || isDisabledProvider || slices.Contains(understoodSettings, setting)
}

// GuessesHostNames reports whether a router of the containers depends on a default rule that Stellar cannot evaluate.
func (s Static) GuessesHostNames(containers []Labelled) bool {
	if _, isExact := expandRule(s.defaultRule(), Labelled{}); isExact {
		return false
	}
	return slices.ContainsFunc(containers, func(c Labelled) bool {
		return slices.ContainsFunc(s.routersOf(c), (*definition).usesDefaultRule)
	})
}
