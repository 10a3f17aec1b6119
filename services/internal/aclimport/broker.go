package aclimport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
)

// RocketMQ's request codes.
const listUsers, listACLs = 3005, 3010

const maxAnswer = 16 << 20

// ErrBroker is an answer of a broker that cannot be imported.
var ErrBroker = errdefs.New(errdefs.FailedPrecondition, "ACL_OF_BROKER_REFUSED",
	"the broker's users cannot be imported")

type brokerUser struct{ Username, Password, UserType, UserStatus string }

type brokerACL struct {
	Subject  string
	Policies []struct {
		PolicyType string
		Entries    []brokerEntry
	}
}

type brokerEntry struct {
	Resource, Decision string
	Actions, SourceIps []string
}

// ReadBroker asks a RocketMQ 5 broker for its users and their policies. The passwords cross the network in clear.
func ReadBroker(ctx context.Context, addr string, user remoting.Credentials) (*Accounts, error) {
	var system *network.Network
	conn, err := remoting.Connect(ctx, system.Dial, addr, maxAnswer)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }() // nothing was changed
	conn.Credentials = user
	var bodies [2][]byte
	for i, code := range []int32{listUsers, listACLs} {
		if _, bodies[i], err = conn.Call(ctx, code, nil, nil); errors.Is(err, remoting.ErrRefused) {
			return nil, errdefs.As(err).
				WithRemedy("name a broker of RocketMQ 5.3 or later that has authentication on, and a " +
					"Super user of it with --broker-credentials; for RocketMQ 4, import its plain_acl.yml")
		} else if err != nil {
			return nil, err
		}
	}
	return readAnswers(bodies[0], bodies[1])
}

func readAnswers(userBody, aclBody []byte) (*Accounts, error) {
	var users []brokerUser
	var acls []brokerACL
	if len(userBody) > 0 && json.Unmarshal(userBody, &users) != nil ||
		len(aclBody) > 0 && json.Unmarshal(aclBody, &acls) != nil {
		// The cause is left out, because it may quote a password.
		return nil, ErrBroker.WithMsg("the broker's answer is not a list of users or policies")
	}
	if len(users) == 0 {
		return nil, ErrBroker.WithMsg("the broker has no users").WithRemedy("name a master that has authentication on")
	}
	all, places := &Accounts{}, map[string]int{}
	for _, u := range users {
		if err := checkName(u.Username); err != nil {
			return nil, ErrBroker.Wrap(err)
		}
		if u.Password == "" {
			return nil, ErrBroker.WithMsg("the broker does not give the password of %s", u.Username).
				WithRemedy("between clusters of Tandem, use `tandemctl rights export`")
		}
		if _, twice := places["user:"+u.Username]; twice {
			return nil, ErrBroker.WithMsg("the broker lists %s twice", u.Username)
		}
		places["user:"+u.Username] = len(all.List)
		all.List = append(all.List, Account{PlainSecret: u.Password, Account: rights.Account{
			Name: u.Username, Super: strings.EqualFold(u.UserType, "Super"),
			Disabled: strings.EqualFold(u.UserStatus, "disable"),
		}})
	}
	for _, acl := range acls {
		kind, name, _ := strings.Cut(acl.Subject, ":")
		at, known := places[strings.ToLower(kind)+":"+name]
		if !known {
			all.notef("the policies of %q are not imported, as there is no such user", acl.Subject)
			continue
		}
		if err := all.takePolicies(&all.List[at], acl); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// takePolicies leaves out a grant that Tandem cannot say. A denial must not be left out.
func (a *Accounts) takePolicies(to *Account, acl brokerACL) error {
	for _, p := range acl.Policies {
		for _, e := range p.Entries {
			rule := rights.Rule{
				Default: strings.EqualFold(p.PolicyType, "Default"),
				Deny:    !strings.EqualFold(e.Decision, "Allow"),
			}
			var errs [3]error
			rule.Resource, errs[0] = rights.ParseResource(e.Resource)
			rule.Actions, errs[1] = rights.ParseActions(e.Actions...)
			rule.Sources, errs[2] = rights.ParseSources(e.SourceIps...)
			switch err := errors.Join(errs[:]...); {
			case err == nil:
				to.SetRule(rule)
			case rule.Deny:
				return ErrBroker.Wrap(fmt.Errorf("the denial of %q to %s: %w", e.Resource, to.Name, err)).
					WithRemedy("change or delete that entry on the broker")
			default:
				a.notef("the grant of %q to %s is not imported: %v", e.Resource, to.Name, err)
			}
		}
	}
	return nil
}
