package epoch

import (
	"testing"

	"github.com/tandemlog/tandem/services/internal/epochs"
)

func TestWhoseNoteOfTheSitesCounts(t *testing.T) {
	own, fenced := Lineage{Epochs: epochs.History{{Epoch: 1, ID: 7}}}, Site{Generation: 1, Elsewhere: true}
	taken := Site{Generation: 1}
	for name, c := range map[string]struct {
		lineage    Lineage
		end        int64
		note       SiteReport
		listed     bool
		know, want Site
	}{
		"the standby":             {own, 9, SiteReport{Site: taken, LogID: 7, ToOtherSite: true}, false, Site{}, fenced},
		"a fenced peer":           {own, 9, SiteReport{Site: fenced, LogID: 7}, true, Site{}, fenced},
		"a peer that is behind":   {own, 9, SiteReport{LogID: 7}, true, fenced, fenced},
		"another log":             {own, 9, SiteReport{Site: taken, LogID: 8, ToOtherSite: true}, true, Site{}, Site{}},
		"a new log without bytes": {own, 0, SiteReport{Site: taken, LogID: 8, ToOtherSite: true}, true, Site{}, fenced},
		"an unlisted caller":      {Lineage{}, 0, SiteReport{Site: taken, LogID: 8, ToOtherSite: true}, false, Site{}, Site{}},
		"an emptied owner":        {Lineage{}, 0, SiteReport{Site: fenced, LogID: 8, ToOtherSite: true}, true, Site{}, Site{}},
		"beyond all bounds":       {own, 9, SiteReport{Site: Site{Generation: 1 << 50}, LogID: 7}, true, Site{}, Site{}},
	} {
		if got := c.know.AfterReport(c.lineage, c.end, c.note, c.listed); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
