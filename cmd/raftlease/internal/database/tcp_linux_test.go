package database

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

func TestPostgresConfig_SetsSocketOptions(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	type option struct{ level, name int }
	keepalive := option{unix.SOL_SOCKET, unix.SO_KEEPALIVE}
	for parameters, want := range map[string]map[option]int{
		"":             {keepalive: 1},
		"keepalives=0": {keepalive: 0},
		"keepalives=1 keepalives_idle=31 keepalives_interval=7 keepalives_count=4 tcp_user_timeout=2500": {
			keepalive: 1, {unix.IPPROTO_TCP, unix.TCP_KEEPIDLE}: 31, {unix.IPPROTO_TCP, unix.TCP_KEEPINTVL}: 7,
			{unix.IPPROTO_TCP, unix.TCP_KEEPCNT}: 4, {unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT}: 2500,
		},
	} {
		config, err := postgresConfig("host=db " + parameters)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := config.DialFunc(t.Context(), "tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		file, err := conn.(*net.TCPConn).File()
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		for o, value := range want {
			if got, err := unix.GetsockoptInt(int(file.Fd()), o.level, o.name); got != value || err != nil {
				t.Errorf("%q: option %v is %d, error %v, want %d", parameters, o, got, err, value)
			}
		}
	}
}
