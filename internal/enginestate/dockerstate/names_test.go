package dockerstate

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestNames(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	app := s.add("1", `{"Name":"/app","State":{"Running":true},"Config":{"Labels":{"stellar.io/service":"web","stellar.io/aliases":"db"}},
		"NetworkSettings":{"Networks":{"bridge":{},"apps":{"Links":["shop-db-1:database","/cache:/app/redis"]}}}}`, `{}`)
	db := s.add("2", `{"Name":"/shop-db-1","Config":{"Hostname":"pg","Domainname":"example.test","Labels":{
		"com.docker.compose.project":"shop","com.docker.compose.service":"db","com.docker.compose.container-number":"1"}},
		"NetworkSettings":{"Networks":{"shop_default":{"Aliases":["db"]}}}}`, `{}`)
	var r Reader
	if _, ok := r.Names(); ok {
		t.Error("the names count as known before the data root is")
	}
	r.Read(app, s.mounts(app), func(string, map[string]string) (map[string]string, error) {
		return map[string]string{"stellar.io/aliases": "db"}, nil
	})
	want := []Names{{
		ID: app, Name: "app", Running: true, Labels: map[string]string{"stellar.io/service": "web"}, Own: []string{"app"},
		Aliases: map[string][]string{"apps": nil}, Links: map[string]string{"database": "shop-db-1", "redis": "cache"},
	}, {
		ID: db, Name: "shop-db-1", Project: "shop", Service: "db", Own: []string{"shop-db-1", "pg", "pg.example.test"},
		Aliases: map[string][]string{"shop_default": {"db"}},
	}}
	got, ok := r.Names()
	if d := cmp.Diff(want, got); d != "" || !ok {
		t.Errorf("known: %t (-want +got):\n%s", ok, d)
	}
	if err := os.Rename(s.root, s.root+".unmounted"); err != nil {
		t.Fatal(err)
	}
	if _, ok := r.Names(); ok {
		t.Error("a missing data root counts as a list without containers")
	}
}
