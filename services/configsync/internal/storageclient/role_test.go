package storageclient

import (
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

func TestAStandbyThatFollowsIsNotAway(t *testing.T) {
	for reason, want := range map[string]bool{
		"": false, "STANDBY_LATE": false, "STANDBY_KEY_MISSING": false, "STANDBY_ARCHIVE_DIFFERS": false,
		"STANDBY_MISSING": true, "STANDBY_IN_DRILL": true, "TWO_MASTERS": true,
	} {
		site := &storagev1.SiteStatus{OtherSite: []*storagev1.RemoteNode{{Reason: reason}}}
		if away := isOtherSiteOffline(&storagev1.StatusResponse{Site: site}); away != want {
			t.Errorf("with the reason %q, the standby is away: %t", reason, away)
		}
	}
}
