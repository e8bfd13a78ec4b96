package publish

import "testing"

func TestTable(t *testing.T) {
	t.Parallel()
	ports := func(text string) []Port {
		list, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return list
	}
	var table Table[string]
	table.Set("a", ports("80:80,127.0.0.1:81:81,127.0.0.2:81:81"))
	table.Set("b", ports("127.0.0.3:81:81"))
	for text, owner := range map[string]string{
		"80:1": "a", "127.0.0.9:80:1": "a", "127.0.0.2:81:1": "a", "127.0.0.3:81:1": "b", "127.0.0.4:81:1": "", "80:1/udp": "",
	} {
		got, found := table.Conflict("c", ports(text))
		if got.Owner != owner || found != (owner != "") || found && got.Port != ports(text)[0] {
			t.Errorf("%s conflicts with %+v, %t; want owner %q", text, got, found, owner)
		}
	}
	if got, found := table.Conflict("a", ports("80:1")); found {
		t.Errorf("an owner conflicts with itself: %+v", got)
	}
	table.Set("a", nil)
	if got, _ := table.Conflict("c", ports("80:1,81:1")); got.Owner != "b" {
		t.Errorf("after a has withdrawn its ports the conflict is %+v, want one with b", got)
	}
	table.Set("b", nil)
	if len(table.byOwner)+len(table.byPort) != 0 {
		t.Errorf("an empty table keeps %+v", table)
	}
}
