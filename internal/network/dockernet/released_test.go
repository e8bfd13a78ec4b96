package dockernet

import (
	"os"
	"testing"
)

// TestReleasedOriginal checks that the store loads the original settings of a network that release d321ce5a converted.
func TestReleasedOriginal(t *testing.T) {
	t.Parallel()
	disk := store{dir: t.TempDir()}
	if err := os.CopyFS(disk.dir, os.DirFS("../../../testdata/raft/d321ce5a")); err != nil {
		t.Fatal(err)
	}
	if unfinished, err := disk.load(); err != nil || unfinished != nil {
		t.Fatal(unfinished, err)
	}
	shop := disk.records()["shop_default"]
	if shop.Network != "shop-default" {
		t.Errorf("Stellar network = %q, want shop-default", shop.Network)
	}
	if shop.Original.Labels[composeProjectLabel] != "shop" || len(shop.Original.IPAM.Config) != 1 {
		t.Errorf("want the original network of project shop with one subnet, got %+v", shop.Original.networkFields)
	}
}
