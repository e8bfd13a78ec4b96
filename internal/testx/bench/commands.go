package bench

// The rows of section Commands. Each is the time of `run --rm … true` without a network, and has the other set-ups below it.
const (
	ctrOne       = "Commands: ctr, one"
	ctrBurst     = "Commands: ctr, 16 at once"
	nerdctlOne   = "Commands: nerdctl, one"
	nerdctlBurst = "Commands: nerdctl, 16 at once"
)

// wholeCommand shows the time of a command with the label, beside its time without a network and with CNI's bridge.
func wholeCommand(label, source string) figure {
	return figure{label: label, source: source + ": with the label", beside: []baseline{{"without a network", source}, {"with CNI's bridge", source + ": with the bridge"}}}
}

// addedTime returns the name of the ratio of the times that a bridge and the label add to a command.
func addedTime(source string) []string {
	return []string{source + ": the bridge's added time / the label's"}
}
