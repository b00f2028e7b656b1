CREATE TABLE orders (id bigint PRIMARY KEY, packed boolean NOT NULL DEFAULT false, shipped_by text);
CREATE TABLE invoice_runs (owner text NOT NULL, fence bigint NOT NULL, ran_at timestamptz NOT NULL DEFAULT now());
