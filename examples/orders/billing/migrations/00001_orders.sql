-- +goose Up
SET LOCAL idle_in_transaction_session_timeout = '30s';
CREATE UNIQUE INDEX goose_version_once ON goose_db_version (version_id);

CREATE TABLE orders (
	id         bigserial PRIMARY KEY,
	amount     bigint NOT NULL,
	created    timestamptz NOT NULL DEFAULT now(),
	paid       boolean NOT NULL DEFAULT false,
	billed_for timestamptz
);
CREATE TABLE invoices (period_end timestamptz NOT NULL, total bigint NOT NULL);
