package config

import (
	"strings"
	"testing"
)

func TestListOfControlNodes(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		`join = [" CP1.example.com", "10.0.0.12:9641", "2001:db8::1"]` + "\nfounder = 'cp1.example.com:9640'\nnetwork = '10.64.0.0/12'": "",

		`join = ["10.0.0.11", "10.0.0.11:9640"]`:      "cluster.join: 10.0.0.11:9640 is listed twice",
		`join = ["10.0.0.256"]`:                       "cluster.join: \"10.0.0.256\" is not an IP address",
		"join = ['10.0.0.11']\nfounder = '10.0.0.12'": "cluster.founder: \"10.0.0.12\" is not one of",
		`founder = "10.0.0.11"`:                       "cluster.founder",
		`secret-file = "secret"`:                      "cluster.secret-file",
		`network = "10.64.0.1/12"`:                    "cluster.network",
	} {
		cfg := DefaultConfig()
		if err := Decode("config.toml", []byte("[cluster]\n"+keys), &cfg); err != nil {
			t.Fatal(err)
		}
		if err := cfg.Validate(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}
