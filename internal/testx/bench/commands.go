package bench

// The rows of section Commands. Each is the time of `run --rm … true` without a network, and has the other set-ups below it.
const (
	ctrOne       = "Commands: ctr, one"
	ctrBurst     = "Commands: ctr, 16 at once"
	nerdctlOne   = "Commands: nerdctl, one"
	nerdctlBurst = "Commands: nerdctl, 16 at once"
	dockerOne    = "Commands: Docker, one"
	dockerBurst  = "Commands: Docker, 16 at once"

	cniBridge, dockerBridge = "CNI's bridge", "Docker's bridge"
)

// wholeCommand shows the time of a command with the label, beside its time without a network and with a bridge.
func wholeCommand(label, source, bridge string) figure {
	return figure{label: label, source: source + ": with the label", beside: []baseline{{"no network", source}, {bridge, source + ": with the bridge"}}}
}

// addedTime returns the name of the ratio of the times that a bridge and the label add to a command.
func addedTime(source string) []string {
	return []string{source + ": the bridge's added time / the label's"}
}
