package database

import (
	"context"
	"crypto/tls"
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/raftlease/raftlease/sqlstore"
)

// outageCodes lists the results of errorCode with which a server says that it is stopping, starting, full or busy.
var outageCodes = []string{
	"postgres 57P01", "postgres 57P02", "postgres 57P03", "postgres 53300", "postgres 08006",
	"mysql 1040", "mysql 1047", "mysql 1053", "mysql 1927", "mysql 2002", "mysql 2003", "mysql 2006", "mysql 2013",
	"sqlserver 922", "sqlserver 6005", "sqlserver 18401", "sqlserver 40197", "sqlserver 40501", "sqlserver 40613",
	"sqlite 5", "sqlite 6",
}

// poolerOutages lists the messages with which PgBouncer reports an outage. It has one code for these and for mistakes.
var poolerOutages = []string{
	"server login has been failing", "cannot connect to server", "server conn crashed", "server shutting down",
	"client_login_timeout", "query_wait_timeout", "no more connections allowed",
}

// MayBeOutage reports whether err may end without a repair, because no server has responded, or one is stopping, starting or
// switching over. A host name that is unknown counts too, because that of a container is withdrawn while it restarts.
func MayBeOutage(err error) bool {
	// A driver joins the errors of several addresses, so a server's response must count before the silence of another.
	switch code := errorCode(err); {
	case errors.Is(err, sqlstore.ErrReadOnly):
		return !strings.HasPrefix(code, "sqlite")
	case code == "postgres 08P01":
		return slices.ContainsFunc(poolerOutages, func(message string) bool { return strings.Contains(err.Error(), message) })
	case code != "":
		return slices.Contains(outageCodes, code)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return false
	}
	if network, ok := errors.AsType[*net.OpError](err); ok {
		return network.Op != "remote error" // an alert of TLS, as for a missing client certificate
	}
	noResponse := []error{context.DeadlineExceeded, io.EOF, io.ErrUnexpectedEOF, driver.ErrBadConn, mysql.ErrInvalidConn}
	return errors.As(err, new(*net.DNSError)) || slices.ContainsFunc(noResponse, func(e error) bool { return errors.Is(err, e) })
}
