package admin

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client/config"
)

// FuzzUpdateMask checks that no mask removes an attribute which it does not name.
func FuzzUpdateMask(f *testing.F) {
	for _, mask := range []string{"", "*", "attributes", "attributes.", "attributes.``", "order attributes.a,kept"} {
		f.Add(mask)
	}
	f.Fuzz(func(t *testing.T, mask string) {
		before := &config.Topic{Name: "t", Attributes: map[string]string{"kept": "1"}}
		p, err := patchOf(&config.Topic{Name: "t", Attributes: map[string]string{"a": "2"}}, strings.Fields(mask), false)
		if err != nil || strings.Contains(strings.ReplaceAll(mask, "`", ""), "attributes.kept") {
			return
		}
		e := overAttributes(before, p.entry, ChangeOptions{OnlyAttribute: strings.Join(p.attributes, ",")})
		if after := merged(before, e, p.fields); after.GetAttributes()["kept"] != "1" {
			t.Errorf("the mask %q leaves %v", mask, after)
		}
	})
}
