package bucket

var ParseCredentials = parseCredentials
