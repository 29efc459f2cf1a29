--
-- PostgreSQL database dump
--


-- Dumped from database version 15.18 (Debian 15.18-0+deb12u1)
-- Dumped by pg_dump version 15.18 (Debian 15.18-0+deb12u1)

SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;

--
-- Name: sales; Type: SCHEMA; Schema: -; Owner: mreleased
--

CREATE SCHEMA sales;


ALTER SCHEMA sales OWNER TO mreleased;

SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: _bko_lock; Type: TABLE; Schema: public; Owner: mreleased
--

CREATE TABLE public._bko_lock (
    one boolean NOT NULL,
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    holder text NOT NULL,
    since timestamp with time zone NOT NULL,
    until timestamp with time zone,
    CONSTRAINT _bko_lock_one_check CHECK (one)
);


ALTER TABLE public._bko_lock OWNER TO mreleased;

--
-- Name: _bko_migrations; Type: TABLE; Schema: public; Owner: mreleased
--

CREATE TABLE public._bko_migrations (
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    "order" bigint NOT NULL,
    name text NOT NULL,
    checksum text NOT NULL,
    state text NOT NULL,
    statement integer NOT NULL,
    by text NOT NULL,
    at timestamp with time zone NOT NULL,
    detail json NOT NULL
);


ALTER TABLE public._bko_migrations OWNER TO mreleased;

--
-- Name: runs; Type: TABLE; Schema: public; Owner: mreleased
--

CREATE TABLE public.runs (
    what text,
    note text
);


ALTER TABLE public.runs OWNER TO mreleased;

--
-- Data for Name: _bko_lock; Type: TABLE DATA; Schema: public; Owner: mreleased
--

INSERT INTO public._bko_lock VALUES (true, 1, 7, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.508262+00', NULL);


--
-- Data for Name: _bko_migrations; Type: TABLE DATA; Schema: public; Owner: mreleased
--

INSERT INTO public._bko_migrations VALUES (1, 1, 1, '1_runs.sql', '9466e36812f50c4c8a3c2df40ae9cb360a02e790cfdbc13e63c8140f6fee12ed', 'applied', 2, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.513655+00', '{"version":"0.1.0","object":"mreleased/a-1-000ab14796","package":"sha256:6a1b9d7f1bbe2aed20d8dd725a2657eac0a533ee255f95553c1ff906f604092f","duration_ms":2,"attempt":1,"query_id":"bko-2ba8ae12-1-1-1","note":"","decision":null,"statements":2,"end":2,"prefix":"454d1980703ff130","end_prefix":"454d1980703ff130","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":""}');
INSERT INTO public._bko_migrations VALUES (1, 2, 2, '2_index.sql', 'd0737dd692334e1b09aece820186a940e616b84ddb301aec001a912697ef5ca1', 'partial', 1, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.515251+00', '{"version":"0.1.0","object":"mreleased/a-2-000ab14796","package":"sha256:6a1b9d7f1bbe2aed20d8dd725a2657eac0a533ee255f95553c1ff906f604092f","duration_ms":0,"attempt":1,"query_id":"bko-0dee68b0-2-1-1","note":"","decision":null,"statements":3,"end":1,"prefix":"b47a13e5b7730972","end_prefix":"b47a13e5b7730972","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":""}');
INSERT INTO public._bko_migrations VALUES (1, 3, 2, '2_index.sql', 'd0737dd692334e1b09aece820186a940e616b84ddb301aec001a912697ef5ca1', 'started', 1, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.516169+00', '{"version":"0.1.0","object":"mreleased/a-2-000ab14796","package":"sha256:6a1b9d7f1bbe2aed20d8dd725a2657eac0a533ee255f95553c1ff906f604092f","duration_ms":1,"attempt":1,"query_id":"bko-0dee68b0-2-2-1","note":"","decision":null,"statements":3,"end":2,"prefix":"b47a13e5b7730972","end_prefix":"af81f48b2cbd69e7","repeatable":true,"compound":false,"effect":"index","subject":"a44d63d7714abe4f","server":"56ddab9aef07dea6","task":""}');
INSERT INTO public._bko_migrations VALUES (1, 4, 2, '2_index.sql', 'd0737dd692334e1b09aece820186a940e616b84ddb301aec001a912697ef5ca1', 'partial', 2, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.51931+00', '{"version":"0.1.0","object":"mreleased/a-2-000ab14796","package":"sha256:6a1b9d7f1bbe2aed20d8dd725a2657eac0a533ee255f95553c1ff906f604092f","duration_ms":3,"attempt":1,"query_id":"bko-0dee68b0-2-2-1","note":"","decision":null,"statements":3,"end":2,"prefix":"af81f48b2cbd69e7","end_prefix":"af81f48b2cbd69e7","repeatable":true,"compound":false,"effect":"index","subject":"a44d63d7714abe4f","server":"56ddab9aef07dea6","task":""}');
INSERT INTO public._bko_migrations VALUES (1, 5, 2, '2_index.sql', 'd0737dd692334e1b09aece820186a940e616b84ddb301aec001a912697ef5ca1', 'applied', 3, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.521026+00', '{"version":"0.1.0","object":"mreleased/a-2-000ab14796","package":"sha256:6a1b9d7f1bbe2aed20d8dd725a2657eac0a533ee255f95553c1ff906f604092f","duration_ms":4,"attempt":1,"query_id":"bko-0dee68b0-2-3-1","note":"","decision":null,"statements":3,"end":3,"prefix":"860d5ec8101bcc80","end_prefix":"860d5ec8101bcc80","repeatable":true,"compound":false,"effect":"any","subject":null,"server":"","task":""}');
INSERT INTO public._bko_migrations VALUES (1, 6, 3, '3_goose.sql', '726ab56317f11553a0b493701f2599484cd12db553db74dc7c0b17af684781c2', 'applied', 3, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.523474+00', '{"version":"0.1.0","object":"mreleased/a-3-000ab14796","package":"sha256:6a1b9d7f1bbe2aed20d8dd725a2657eac0a533ee255f95553c1ff906f604092f","duration_ms":1,"attempt":1,"query_id":"bko-a14584f2-3-1-1","note":"","decision":null,"statements":3,"end":3,"prefix":"b41993a8f2ba6281","end_prefix":"b41993a8f2ba6281","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":""}');
INSERT INTO public._bko_migrations VALUES (1, 7, 4, '4_local.up.sql', 'ba9fe14898bff4ada8cbe923c3191a63396965fb5599b4fd11882c0e5d4ecb64', 'applied', 3, '64_1798406330162645471/mreleased/warehouse', '2026-12-27 21:18:52.526709+00', '{"version":"0.1.0","object":"mreleased/a-4-000ab14796","package":"sha256:6a1b9d7f1bbe2aed20d8dd725a2657eac0a533ee255f95553c1ff906f604092f","duration_ms":2,"attempt":1,"query_id":"bko-3ae7d94e-4-1-1","note":"","decision":null,"statements":3,"end":3,"prefix":"d6cd724b99d365e2","end_prefix":"d6cd724b99d365e2","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":""}');


--
-- Data for Name: runs; Type: TABLE DATA; Schema: public; Owner: mreleased
--

INSERT INTO public.runs VALUES ('${kept}', NULL);
INSERT INTO public.runs VALUES ('first', NULL);
INSERT INTO public.runs VALUES ('up', NULL);


--
-- Name: _bko_lock _bko_lock_pkey; Type: CONSTRAINT; Schema: public; Owner: mreleased
--

ALTER TABLE ONLY public._bko_lock
    ADD CONSTRAINT _bko_lock_pkey PRIMARY KEY (one);


--
-- Name: _bko_migrations _bko_migrations_pkey; Type: CONSTRAINT; Schema: public; Owner: mreleased
--

ALTER TABLE ONLY public._bko_migrations
    ADD CONSTRAINT _bko_migrations_pkey PRIMARY KEY (epoch, sequence);


--
-- Name: runs_what; Type: INDEX; Schema: public; Owner: mreleased
--

CREATE INDEX runs_what ON public.runs USING btree (what);

ALTER TABLE public.runs CLUSTER ON runs_what;


--
-- PostgreSQL database dump complete
--


