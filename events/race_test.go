//go:build release && race

package events

const raceEnabled = true
