package versions

import "testing"

func TestVersionsOfDistributions(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		text, minimum string
		older         bool
		major         int
	}{
		{"26.1.5+dfsg1", "28.0", true, 26},
		{"19.03.15", "19.3", false, 19},
		{"6.12.48+deb13-amd64", "5.10", false, 6},
		{"5.10.0-28-amd64", "5.10", false, 5},
		{"5.4.0+", "5.10", true, 5},
		{"4.18.0-553.8.1.el8_10.x86_64", "5.10", true, 4},
		{"6.6.87.2-microsoft-standard-WSL2", "5.10", false, 6},
		{"1.4.13~ds1", "1.6", true, 1},
		{"v1.6.20", "1.6", false, 1},
		{"1.0.0-rc93", "1.0", false, 1},
		{"0.17", "1.0", true, 0},
		{"dev", "1.0", false, 0},
		{"", "1.0", false, 0},
	} {
		if older, major := Older(tt.text, tt.minimum), Major(tt.text); older != tt.older || major != tt.major {
			t.Errorf("%+v: got %t and %d", tt, older, major)
		}
	}
}
