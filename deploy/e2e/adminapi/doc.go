// Package adminapi has only tests, which `make admin-api` runs. They start two broker groups with ACLs and TLS, as
// separate services and as brokers. The program walk.py then calls each method of tandem.admin.v1 at one address, with
// nothing but generated stubs.
//
// The program asks for what the API cannot do, such as a kill, by a line on its standard output, and reads one line as
// the answer. TANDEM_TEST_BIN names the folder of Tandem's programs, and TANDEM_TEST_PYTHON a Python with grpcio-tools.
package adminapi
