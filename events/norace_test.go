//go:build release && !race

package events

const raceEnabled = false
