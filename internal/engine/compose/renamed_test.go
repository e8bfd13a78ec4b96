package compose

import (
	"path/filepath"
	"testing"

	"stellar.io/stellar/api"
)

func TestLostExits(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	in := func(directory string) *api.ProjectSource {
		return &api.ProjectSource{Docker: &api.ComposeFiles{Directory: directory}}
	}
	type situation struct {
		project     Successor
		former      api.Placement
		before, now api.Network
	}
	for _, tt := range []struct {
		name   string
		change func(*situation)
		isLost bool
	}{
		{"the former folder is unknown", func(*situation) {}, true},
		{"the former folder is gone", func(s *situation) { s.former.Source = in(filepath.Join(folder, "gone")) }, true},
		{"another name in the same folder", func(s *situation) { s.former.Source, s.project.Directory = in(folder), folder }, true},
		{"the former project keeps its folder", func(s *situation) { s.former.Source = in(folder) }, false},
		{"the former project is on another machine", func(s *situation) { s.former.Local = false }, false},
		{"other services", func(s *situation) { s.former.Services = []string{"app"} }, false},
		{"another network key", func(s *situation) { s.project.Networks = []string{"post_back"} }, false},
		{"a container uses the exit", func(s *situation) { s.before.Used = 1 }, false},
		{"the new network has an exit", func(s *situation) { s.now.Exit = "server" }, false},
	} {
		s := situation{
			project: Successor{Project: "post", Services: []string{"app", "db"}, Networks: []string{"post_default", "proxy"}},
			former:  api.Placement{Project: "mail", Local: true, Services: []string{"app", "db"}},
			before:  api.Network{Name: "mail-default", Exit: "server"},
			now:     api.Network{Name: "post-default"},
		}
		tt.change(&s)
		lost := s.project.LostExits([]api.Placement{s.former}, []api.Network{s.before, s.now})
		if got := len(lost) > 0; got != tt.isLost {
			t.Errorf("%s: got %+v", tt.name, lost)
		}
	}
}
