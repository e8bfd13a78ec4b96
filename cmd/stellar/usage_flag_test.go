package main

import (
	"fmt"
	"strings"
	"testing"
)

func TestRefusedFlagBeginsWithReason(t *testing.T) {
	t.Parallel()
	var addresses []string
	for i := range 65 {
		addresses = append(addresses, fmt.Sprintf("203.0.113.%d", 2*i))
	}
	list := strings.Join(addresses, ",")
	const tooMany = "stellar: invalid --allow-from: too many source prefixes: 65 (maximum 64)"
	for command, want := range map[string]string{
		"port add 2222 git:22 --allow-from": tooMany,
		"network set proxy --allow-from":    tooMany,
		"port ls --timeout":                 "stellar: invalid --timeout: must be a duration",
	} {
		var stdout, stderr strings.Builder
		a := &app{stdout: &stdout, stderr: &stderr, getenv: func(string) string { return "" }}
		code := a.main(t.Context(), append(strings.Fields(command), list))
		if got := stderr.String(); code != exitUsage || !strings.HasPrefix(got, want) || strings.Contains(got, addresses[10]) {
			t.Errorf("%s: exit code %d, and %q, want %q", command, code, got, want)
		}
	}
}
