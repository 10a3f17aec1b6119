package aclimport

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

const (
	users = `[{"password":"12345678","userStatus":"enable","userType":"Super","username":"rocketmq"},` +
		`{"password":"hidden-secret","userStatus":"disable","userType":"Normal","username":"shop"}]`
	acls = `[{"policies":[{"entries":[{"actions":["Pub","Sub"],"decision":"Allow","resource":"Topic:t*",` +
		`"sourceIps":["10.0.0.0/8"]},` +
		`{"actions":["All"],"decision":"Allow","resource":"Namespace:n"}],"policyType":"Custom"},` +
		`{"entries":[{"actions":["All"],"decision":"Deny","resource":"*"}],"policyType":"Default"}],"subject":"User:shop"}]`
)

func TestUsersOfABroker(t *testing.T) {
	all, err := readAnswers([]byte(users), []byte(acls))
	if err != nil {
		t.Fatal(err)
	}
	admin, shop := all.List[0], all.List[1]
	if got := fmt.Sprint(admin.Super, admin.Disabled, shop.Super, shop.Disabled, shop.PlainSecret, shop.Rules); got !=
		"true false false truehidden-secret[allow Pub,Sub on Topic:t* from 10.0.0.0/8 deny All on * by default]" {
		t.Error(got)
	}
	if len(all.Notes) != 1 || !strings.Contains(all.Notes[0], "Namespace:n") {
		t.Errorf("notes: %q", all.Notes)
	}
	for name, bodies := range map[string][2]string{
		"a denial that Tandem cannot say": {users, strings.Replace(acls, `"resource":"*"`, `"resource":"Namespace:*"`, 1)},
		"no passwords":                    {strings.ReplaceAll(users, "password", "x"), acls},
		"no users":                        {"", ""},
		"no JSON":                         {users[:len(users)-9], ""},
		"a user twice":                    {strings.ReplaceAll(users, "rocketmq", "shop"), ""},
	} {
		if _, err := readAnswers([]byte(bodies[0]), []byte(bodies[1])); !errors.Is(err, ErrBroker) ||
			strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzReadAnswers(f *testing.F) {
	f.Add([]byte(users), []byte(acls))
	f.Fuzz(func(t *testing.T, users, acls []byte) {
		if all, err := readAnswers(users, acls); err == nil {
			valid(t, all)
		}
	})
}
