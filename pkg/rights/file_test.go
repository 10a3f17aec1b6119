package rights

import (
	"bytes"
	"os"
	"reflect"
	"regexp"
	"testing"
)

func formatExample(t testing.TB) (key, file []byte) {
	page, err := os.ReadFile("FORMAT.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```[a-z]*\n(.*?)```").FindAllSubmatch(page, -1)
	return blocks[0][1], blocks[1][1]
}

func TestTheExampleOfTheFormat(t *testing.T) {
	key, file := formatExample(t)
	d, err := DecodeFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if written, shown := d.EncodeFile(), bytes.Join(bytes.Fields(file), nil); string(written) != string(shown)+"\n" {
		t.Errorf("it is written as %s", written)
	}
	if quota := d.Accounts[0].Quota; quota.SendMessages != 5000 {
		t.Errorf("the quota is %+v", quota)
	}
	for _, secret := range []string{"new-secret", "old-secret"} {
		if _, err := Compile(d, must(ParseKeys(key))).ByToken(Token("shop", secret)); err != nil {
			t.Errorf("%s: %v", secret, err)
		}
	}
}

func TestNoChangedBitGivesAnotherDocument(t *testing.T) {
	d := sample(keysOf(NewKey()))
	file := d.EncodeFile()
	for bit := range 8 * len(file) {
		changed := bytes.Clone(file)
		changed[bit/8] ^= 1 << (bit % 8)
		if got, err := DecodeFile(changed); err == nil && !reflect.DeepEqual(got, d) {
			t.Fatalf("bit %d: %s", bit, changed)
		}
	}
}
