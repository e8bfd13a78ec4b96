package zone

import (
	"net/netip"
	"reflect"
	"testing"
)

// TestEveryHostField checks that hostTable stores every field of Host, and that Host.Equal compares every field.
func TestEveryHostField(t *testing.T) {
	t.Parallel()
	plain := Host{Addr: addr("172.16.0.2"), Name: "db"}
	full := Host{
		Addr: addr("172.16.0.3"), Network: "prod", Node: nodeA, Name: "web-1", Owner: "default/web-1", Services: []string{"web", "www"},
		Port: 80, Unready: true, AAAA: true, Secondary: []string{"first"}, Aliases: []string{"a", "b", "c"}, Project: "shop",
		CNINetwork: "stellar", Search: []string{"office.test."}, Networks: []string{"prod", "default"}, Links: map[string]string{"sql": "db"},
		Resolvers: []netip.Addr{addr("192.0.2.53")}, FallbackNames: []string{"redis"}, Marks: Marks{Connected: true, ServiceByLabel: true},
		Kind: KindAttachment, Hostname: "first", OwnAliases: "first", Plain: true, HTTPProbe: true, Ports: "web:80", HostAddr: addr("172.17.0.1"),
	}
	hosts := []Host{full}
	for i := range reflect.TypeFor[Host]().NumField() {
		h := plain
		reflect.ValueOf(&h).Elem().Field(i).Set(reflect.ValueOf(full).Field(i))
		isCompared := reflect.TypeFor[Host]().Field(i).Name != "Kind"
		if h.Equal(plain) == isCompared || !h.Equal(h) {
			t.Errorf("equal or this test lacks %s", reflect.TypeFor[Host]().Field(i).Name)
		}
		hosts = append(hosts, h)
	}
	for _, h := range hosts {
		table := hostTable{}
		table.set(h)
		if !reflect.DeepEqual(table.get(h.Addr), h) {
			t.Errorf("stored %+v, got %+v", h, table.get(h.Addr))
		}
	}
}
