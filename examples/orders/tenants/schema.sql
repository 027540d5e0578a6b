CREATE TABLE orders (
    id         bigserial PRIMARY KEY,
    tenant     text NOT NULL,
    created    timestamptz NOT NULL DEFAULT now(),
    amount     bigint NOT NULL,
    billed_for timestamptz -- the period_end of the order's invoice, or NULL
);
CREATE INDEX ON orders (tenant, created) WHERE billed_for IS NULL;

CREATE TABLE invoices (tenant text, period_end timestamptz, total bigint);
CREATE INDEX IF NOT EXISTS invoices_by_period ON invoices (tenant, period_end);

CREATE TABLE tenants (
    name     text PRIMARY KEY,
    schedule text NOT NULL, -- such as '0 3 * * *'
    active   boolean NOT NULL
);
