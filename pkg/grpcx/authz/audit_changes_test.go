package authz

import (
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestAuditedFieldsHaveTheValuesAndNoSecret(t *testing.T) {
	for want, request := range map[string]proto.Message{
		`topic.name="a\nb" topic.perm=4 topic.attributes["k"]="v" update_mask.paths="perm"`: &configsyncv1.UpdateTopicRequest{
			Topic:      &configsyncv1.Topic{Name: "a\nb", Perm: new(int32(4)), Attributes: map[string]string{"k": "v"}},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"perm"}},
		},
		`name="shop"`:        &adminv1.RotateSecretRequest{Name: "shop", Secret: "hidden"},
		`keep_previous=true`: &configsyncv1.SetSecret{Secret: "hidden", KeepPrevious: true},
		`kind=KIND_TOPICS`:   &configsyncv1.ImportRequest{Kind: configsyncv1.Kind_KIND_TOPICS, Data: []byte("hidden")},
	} {
		if got := fieldsOf(request); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAuditLinesIgnoreTheLogLevel(t *testing.T) {
	var out strings.Builder
	log := auditLog{log: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelError}))}
	if log.write(line{Resource: "Topic:payroll"}); !strings.Contains(out.String(), "Topic:payroll") {
		t.Errorf("the log has %q", &out)
	}
}
