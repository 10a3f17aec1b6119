package main

import (
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// logIn gives the client an account. For a revision without accounts, the bench replaces this file.
func logIn(o *client.Options, account, secret string) { o.Credentials = authz.Account(account, secret) }
