package database

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	mssql "github.com/microsoft/go-mssqldb"

	"github.com/raftlease/raftlease/lease"
	"github.com/raftlease/raftlease/sqlstore"
)

func TestMayBeOutage(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	for want, causes := range map[bool][]error{
		true: {
			refused, context.DeadlineExceeded, io.ErrUnexpectedEOF, mysql.ErrInvalidConn, &net.DNSError{IsNotFound: true}, sqlstore.ErrReadOnly,
			&pgconn.PgError{Code: "57P03"}, &pgconn.PgError{Code: "53300"}, &mysql.MySQLError{Number: 1053}, mssql.Error{Number: 40613},
			&pgconn.PgError{Code: "08P01", Message: "server login has been failing, try again later (server_login_retry)"},
		},
		false: {
			missingFileError{}, sqlstore.ErrUnsafeTable, errors.New("server refused TLS connection"),
			&pgconn.PgError{Code: "42P01"}, &mysql.MySQLError{Number: 1045}, mssql.Error{Number: 18456},
			&pgconn.PgError{Code: "08P01", Message: "no such database: shop"},
			&net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")},
			errors.Join(refused, &pgconn.PgError{Code: "28P01"}),
			errors.Join(refused, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}),
		},
	} {
		for _, cause := range causes {
			if got := MayBeOutage(fmt.Errorf("%w: %w", lease.ErrUnavailable, cause)); got != want {
				t.Errorf("%v: got %t, want %t", cause, got, want)
			}
		}
	}
}
