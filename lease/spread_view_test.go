package lease

import (
	"testing"
	"time"
)

func TestSpreadView_IgnoresOtherLeases(t *testing.T) {
	v := spreadView{jobName: "orders"}
	v.replace([]Record{{Name: "orders/shard/orders/eu", Owner: "a/1", Token: 1}}, time.Time{}, 0)
	for _, name := range []string{
		"orders/eu", "orders/1234/pay", "orders/replica/eu/1/sync", presenceName("orders/replica", Numbered(2), 1, "A"),
	} {
		r := Record{Name: name, Owner: "b/1", Token: 2}
		v.add(r, nil)
		if len(v.presences) > 0 {
			t.Errorf("%q counts as a replica", name)
		}
		v.remove(r)
	}
	if v.holders["orders/eu"].owner != "a" {
		t.Error("the end of another lease has freed a shard")
	}
}
