--
-- PostgreSQL database dump
--

\restrict SdXL6H9tIZN7ER8gAQVyiDPcJGdVJk9J2221QBi9FXEmHJzerqPszO5kP5UsHaF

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
-- Name: bko_console; Type: SCHEMA; Schema: -; Owner: -
--

CREATE SCHEMA bko_console;


SET default_tablespace = '';

SET default_table_access_method = heap;

--
-- Name: _bko_lock; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console._bko_lock (
    one boolean NOT NULL,
    epoch bigint NOT NULL,
    sequence bigint NOT NULL,
    holder text NOT NULL,
    since timestamp with time zone NOT NULL,
    until timestamp with time zone,
    CONSTRAINT _bko_lock_one_check CHECK (one)
);


--
-- Name: _bko_migrations; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console._bko_migrations (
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


--
-- Name: audit; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.audit (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    sequence bigint NOT NULL,
    "time" timestamp with time zone NOT NULL,
    actor text NOT NULL,
    credential text NOT NULL,
    action text NOT NULL,
    object text NOT NULL,
    project text NOT NULL,
    source text NOT NULL,
    outcome text NOT NULL,
    previous text NOT NULL,
    hash text NOT NULL
);


--
-- Name: audit_head; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.audit_head (
    one boolean NOT NULL,
    sequence bigint NOT NULL,
    hash text NOT NULL,
    CONSTRAINT audit_head_one_check CHECK (one)
);


--
-- Name: people; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.people (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    email text NOT NULL COLLATE pg_catalog."C",
    name text DEFAULT ''::text NOT NULL,
    password_hash text,
    password_is_lent boolean DEFAULT false NOT NULL,
    issuer text,
    subject text,
    groups text[] DEFAULT '{}'::text[] NOT NULL,
    disabled boolean DEFAULT false NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    signed_in_at timestamp with time zone,
    CONSTRAINT people_check CHECK (((issuer IS NULL) = (subject IS NULL))),
    CONSTRAINT people_email_check CHECK ((email = lower(email)))
);


--
-- Name: team_members; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.team_members (
    team uuid NOT NULL,
    person uuid NOT NULL
);


--
-- Name: teams; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.teams (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    name text NOT NULL COLLATE pg_catalog."C",
    description text DEFAULT ''::text NOT NULL,
    groups text[] DEFAULT '{}'::text[] NOT NULL
);


--
-- Name: belonging; Type: VIEW; Schema: bko_console; Owner: -
--

CREATE VIEW bko_console.belonging AS
 SELECT team_members.person,
    team_members.team
   FROM bko_console.team_members
UNION
 SELECT p.id AS person,
    t.id AS team
   FROM (bko_console.people p
     JOIN bko_console.teams t ON ((p.groups && t.groups)));


--
-- Name: device_codes; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.device_codes (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    user_code text NOT NULL,
    name text NOT NULL,
    source text NOT NULL,
    decided boolean DEFAULT false NOT NULL,
    person uuid,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: edge_codes; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.edge_codes (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    session uuid NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: failed_sign_ins; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.failed_sign_ins (
    hash text NOT NULL,
    count bigint NOT NULL,
    expires_at timestamp with time zone NOT NULL
);


--
-- Name: grants; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.grants (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    person uuid,
    team uuid,
    holder uuid GENERATED ALWAYS AS (COALESCE(person, team)) STORED,
    project text NOT NULL COLLATE pg_catalog."C",
    role text NOT NULL,
    CONSTRAINT grants_check CHECK (((person IS NULL) <> (team IS NULL))),
    CONSTRAINT grants_check1 CHECK ((((project <> ''::text) AND (role = ANY (ARRAY['reader'::text, 'user'::text, 'viewer'::text, 'developer'::text, 'admin'::text]))) OR ((project = ''::text) AND (role = ANY (ARRAY['platform-viewer'::text, 'platform-admin'::text]))) OR ((project = ''::text) AND (role = 'owner'::text) AND (team IS NULL))))
);


--
-- Name: owners; Type: VIEW; Schema: bko_console; Owner: -
--

CREATE VIEW bko_console.owners AS
 SELECT p.email
   FROM (bko_console.people p
     JOIN bko_console.grants g ON (((g.holder = p.id) AND (g.project = ''::text))))
  WHERE ((g.role = 'owner'::text) AND (NOT p.disabled));


--
-- Name: sessions; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.sessions (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    hash text NOT NULL,
    person uuid NOT NULL,
    kind text NOT NULL,
    host text DEFAULT ''::text NOT NULL,
    parent uuid,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    CONSTRAINT sessions_check CHECK ((((kind = 'edge'::text) = (host <> ''::text)) AND ((kind = 'edge'::text) = (parent IS NOT NULL)))),
    CONSTRAINT sessions_kind_check CHECK ((kind = ANY (ARRAY['browser'::text, 'command-line'::text, 'edge'::text])))
);


--
-- Name: tokens; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.tokens (
    id uuid NOT NULL,
    hash text NOT NULL,
    person uuid NOT NULL,
    name text NOT NULL,
    ceiling json,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    expires_at timestamp with time zone NOT NULL,
    used_at timestamp with time zone
);


--
-- Name: workspace; Type: TABLE; Schema: bko_console; Owner: -
--

CREATE TABLE bko_console.workspace (
    id uuid DEFAULT gen_random_uuid() NOT NULL,
    created_at timestamp with time zone DEFAULT now() NOT NULL,
    imported_at timestamp with time zone
);


--
-- Data for Name: _bko_lock; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console._bko_lock (one, epoch, sequence, holder, since, until) FROM stdin;
t	1	1	console-c17a02cf	2027-01-02 00:09:50.769305+00	\N
\.


--
-- Data for Name: _bko_migrations; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console._bko_migrations (epoch, sequence, "order", name, checksum, state, statement, by, at, detail) FROM stdin;
1	1	1	people	aebfc1e53138ea93da28e9c7e3dccd534e20c224dff846d57c70d0893e412ab1	applied	25	console-c17a02cf	2027-01-02 00:09:50.899131+00	{"version":"0.2.0","object":"people","package":"","duration_ms":117,"attempt":1,"query_id":"bko-c9022680-1-1-1","note":"","decision":null,"statements":25,"end":25,"prefix":"566d79376d3ca161","end_prefix":"566d79376d3ca161","repeatable":false,"compound":false,"effect":"any","subject":null,"server":"","task":"","trimmed":"ead8943bd27aa0e5"}
\.


--
-- Data for Name: audit; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.audit (id, sequence, "time", actor, credential, action, object, project, source, outcome, previous, hash) FROM stdin;
c72a1dc6-f711-4c0f-b22e-fd086a89ad2b	1	2027-01-02 00:11:15.205955+00	admin token	admin-token	addPerson	/api/workspace/people id=566da193-f76c-425d-9ef0-8f9c4212c737 name=Ada email=ada@example.org role=owner		10.244.0.1	ok		ed14e9924b8b3e4adfbd52b96d412f4c6559ef88bbeeb891f3ce34376a1de4bb
0a34818a-4fa2-4563-abb2-fd449a3d5d21	2	2027-01-02 00:11:15.401501+00	ada@example.org		signIn	password		10.244.0.1	ok	ed14e9924b8b3e4adfbd52b96d412f4c6559ef88bbeeb891f3ce34376a1de4bb	88516ca9e8c3ba38999168993395e916bf77f5e407bc178aafc39758885a8a8c
e51b73c1-023f-4a92-b895-433e70259c70	3	2027-01-02 00:11:16.106808+00	ada@example.org	session	confirmDevice	node1 at 10.244.0.1		10.244.0.1	ok	88516ca9e8c3ba38999168993395e916bf77f5e407bc178aafc39758885a8a8c	64382fe71590c2ca17387b2941b785947f640e3ec88099b6c366d62b7e101003
64d9c642-1d80-405f-97a7-a76e7664d3eb	4	2027-01-02 00:11:18.884849+00	ada@example.org	session	addTeam	/api/teams id=8c187ac4-560c-4a22-a442-62414fdb8662 name=operations		10.244.0.1	ok	64382fe71590c2ca17387b2941b785947f640e3ec88099b6c366d62b7e101003	e724f907b2dec64de2f8c03927e3da07fa47c1837a2c49abc2578c0a89ec8dc7
61b08261-853f-4584-ae6c-18ea1486ac37	5	2027-01-02 00:11:19.829722+00	ada@example.org	session	addMember	/api/projects/hello/members id=0775b5e7-5fdc-4989-85ad-e2e6ff755f49 email=grace@example.org role=developer project=hello	hello	10.244.0.1	ok	e724f907b2dec64de2f8c03927e3da07fa47c1837a2c49abc2578c0a89ec8dc7	35a939108c77fb8de128da73e32754f1cb2ff4aca9a1234c24cb5c126888faa2
fb50a607-7b5c-41bd-9c98-da7829da8e77	6	2027-01-02 00:11:20.500476+00	ada@example.org	session	addMember	/api/projects/hello/members id=c0bfc0b1-324e-411a-badf-133b85f59f51 team=operations role=viewer project=hello	hello	10.244.0.1	ok	35a939108c77fb8de128da73e32754f1cb2ff4aca9a1234c24cb5c126888faa2	a60d20b801c321016c0791ea3b68ca947b50f9b78c89a44eac3861ba2ba600ba
8b0cffb8-9b66-44e5-9dda-1668f37c8ee8	7	2027-01-02 00:11:20.727977+00	ada@example.org	session	createToken	/api/tokens id=a0404108-1ac0-4d70-acb6-8c476fb3ff8d name=ci email=ada@example.org		10.244.0.1	ok	a60d20b801c321016c0791ea3b68ca947b50f9b78c89a44eac3861ba2ba600ba	440002687a417de00b327da9fba8f76b61682dbd5bde06c5060b4277c4da53ca
d3cb7713-7e51-4039-aa01-9e7d140149c2	8	2027-01-02 00:11:49.331516+00	admin token	admin-token	gitPush	/git/notes/git-receive-pack	notes	10.244.0.1	ok	440002687a417de00b327da9fba8f76b61682dbd5bde06c5060b4277c4da53ca	1125abfcb25d46b3db4cde7c2e74cbda41f68d60b41f34bfcdaa640d2e28e99a
b407eabc-871d-4d22-b2af-4effba170e6e	9	2027-01-02 00:12:49.002397+00	admin token	admin-token	gitPush	/git/notes/git-receive-pack	notes	10.244.0.1	ok	1125abfcb25d46b3db4cde7c2e74cbda41f68d60b41f34bfcdaa640d2e28e99a	63d56809ddd64e7cb5e32b95f71aa980ba0d015319e6a6dab05c627f1a758f29
\.


--
-- Data for Name: audit_head; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.audit_head (one, sequence, hash) FROM stdin;
t	9	63d56809ddd64e7cb5e32b95f71aa980ba0d015319e6a6dab05c627f1a758f29
\.


--
-- Data for Name: device_codes; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.device_codes (id, hash, user_code, name, source, decided, person, created_at, expires_at) FROM stdin;
\.


--
-- Data for Name: edge_codes; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.edge_codes (id, hash, session, expires_at) FROM stdin;
\.


--
-- Data for Name: failed_sign_ins; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.failed_sign_ins (hash, count, expires_at) FROM stdin;
c993af176536d5b100a9f9ba1d49c1a6b59d5e9ea07e4423e86b82a460be76c2	0	2027-01-02 00:16:15.281961+00
c40bf182026faaf4b0e136245acd440b82f05be8e06072138d6e1f60478006c9	0	2027-01-02 00:16:15.283928+00
87507bd7551132e98b73a7140f48f381c5baa7a923e8ce00b9ae0ec73136e2d8	0	2027-01-02 00:16:15.28638+00
e53e0cd76117af71222562c94a01e3233a78fa025b5b27867ea0e9a3069a0a17	1	2027-01-02 01:11:15.396525+00
f348609c5391d9f19ed57f21aaaca8c919a4af7af1c95784a060dbf23b88b723	0	2027-01-02 00:16:16.088309+00
5bb553f630487f95ce39f65479407c8547bcbad1ec6b9e4fad7fc5ad98ab4d36	1	2027-01-02 01:11:18.15227+00
e20c92a4dd64533cda344df09d3e0c99796f22a4ba8bb01b33e91e92bc4a792f	1	2027-01-02 01:11:20.717913+00
\.


--
-- Data for Name: grants; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.grants (id, person, team, project, role) FROM stdin;
3315a00b-d6ce-4625-a0ef-0f745e1f7e5f	566da193-f76c-425d-9ef0-8f9c4212c737	\N		owner
0775b5e7-5fdc-4989-85ad-e2e6ff755f49	dc018630-eae3-44ea-84fa-8295cad1080f	\N	hello	developer
c0bfc0b1-324e-411a-badf-133b85f59f51	\N	8c187ac4-560c-4a22-a442-62414fdb8662	hello	viewer
\.


--
-- Data for Name: people; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.people (id, email, name, password_hash, password_is_lent, issuer, subject, groups, disabled, created_at, signed_in_at) FROM stdin;
566da193-f76c-425d-9ef0-8f9c4212c737	ada@example.org	Ada	$argon2id$v=19$m=19456,t=2,p=1$K888HSnBxWhRbcBhaexIYA$/0PAQtOK5u2ffARktoUgyLlBBSEiVZ8PXQsU1tTf3po	f	\N	\N	{}	f	2027-01-02 00:11:15.197513+00	2027-01-02 00:11:18.15227+00
dc018630-eae3-44ea-84fa-8295cad1080f	grace@example.org		\N	f	\N	\N	{}	f	2027-01-02 00:11:19.778929+00	\N
\.


--
-- Data for Name: sessions; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.sessions (id, hash, person, kind, host, parent, created_at, expires_at) FROM stdin;
50a45268-1dbc-459f-981f-831bf5b062e5	59969be18acd58e16b30130e6f1bc870fefe8fc32ace2a1c338c492d22b38da0	566da193-f76c-425d-9ef0-8f9c4212c737	browser		\N	2027-01-02 00:11:15.396525+00	2027-01-02 12:11:15.396525+00
c28bae7f-1b37-4f4c-9365-a195008c9494	e4b0233f485b4993d573d032b9af2468675915ba0f226850bf901c8d7e4385a1	566da193-f76c-425d-9ef0-8f9c4212c737	command-line		\N	2027-01-02 00:11:18.15227+00	2027-02-01 00:11:18.15227+00
\.


--
-- Data for Name: team_members; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.team_members (team, person) FROM stdin;
8c187ac4-560c-4a22-a442-62414fdb8662	566da193-f76c-425d-9ef0-8f9c4212c737
\.


--
-- Data for Name: teams; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.teams (id, name, description, groups) FROM stdin;
8c187ac4-560c-4a22-a442-62414fdb8662	operations		{}
\.


--
-- Data for Name: tokens; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.tokens (id, hash, person, name, ceiling, created_at, expires_at, used_at) FROM stdin;
a0404108-1ac0-4d70-acb6-8c476fb3ff8d	d6690b5e0d6c596bbcf7c4d2c3594f199405bddb65b318b5e1dc8d0f20239d0f	566da193-f76c-425d-9ef0-8f9c4212c737	ci	{"role":"developer","project":"hello"}	2027-01-02 00:11:20.717913+00	2028-01-03 00:11:20.717913+00	\N
\.


--
-- Data for Name: workspace; Type: TABLE DATA; Schema: bko_console; Owner: -
--

COPY bko_console.workspace (id, created_at, imported_at) FROM stdin;
53396645-d2e0-4ea3-a92e-1eb2363dfe10	2027-01-02 00:09:50.781529+00	\N
\.


--
-- Name: _bko_lock _bko_lock_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console._bko_lock
    ADD CONSTRAINT _bko_lock_pkey PRIMARY KEY (one);


--
-- Name: _bko_migrations _bko_migrations_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console._bko_migrations
    ADD CONSTRAINT _bko_migrations_pkey PRIMARY KEY (epoch, sequence);


--
-- Name: audit_head audit_head_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit_head
    ADD CONSTRAINT audit_head_pkey PRIMARY KEY (one);


--
-- Name: audit audit_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);


--
-- Name: audit audit_sequence_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.audit
    ADD CONSTRAINT audit_sequence_key UNIQUE (sequence);


--
-- Name: device_codes device_codes_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_hash_key UNIQUE (hash);


--
-- Name: device_codes device_codes_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_pkey PRIMARY KEY (id);


--
-- Name: device_codes device_codes_user_code_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_user_code_key UNIQUE (user_code);


--
-- Name: edge_codes edge_codes_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.edge_codes
    ADD CONSTRAINT edge_codes_hash_key UNIQUE (hash);


--
-- Name: edge_codes edge_codes_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.edge_codes
    ADD CONSTRAINT edge_codes_pkey PRIMARY KEY (id);


--
-- Name: failed_sign_ins failed_sign_ins_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.failed_sign_ins
    ADD CONSTRAINT failed_sign_ins_pkey PRIMARY KEY (hash);


--
-- Name: grants grants_holder_project_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_holder_project_key UNIQUE (holder, project);


--
-- Name: grants grants_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_pkey PRIMARY KEY (id);


--
-- Name: people people_email_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_email_key UNIQUE (email);


--
-- Name: people people_issuer_subject_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_issuer_subject_key UNIQUE (issuer, subject);


--
-- Name: people people_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.people
    ADD CONSTRAINT people_pkey PRIMARY KEY (id);


--
-- Name: sessions sessions_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_hash_key UNIQUE (hash);


--
-- Name: sessions sessions_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_pkey PRIMARY KEY (id);


--
-- Name: team_members team_members_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_pkey PRIMARY KEY (team, person);


--
-- Name: teams teams_name_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.teams
    ADD CONSTRAINT teams_name_key UNIQUE (name);


--
-- Name: teams teams_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.teams
    ADD CONSTRAINT teams_pkey PRIMARY KEY (id);


--
-- Name: tokens tokens_hash_key; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_hash_key UNIQUE (hash);


--
-- Name: tokens tokens_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_pkey PRIMARY KEY (id);


--
-- Name: workspace workspace_pkey; Type: CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.workspace
    ADD CONSTRAINT workspace_pkey PRIMARY KEY (id);


--
-- Name: audit_actor_sequence_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_actor_sequence_idx ON bko_console.audit USING btree (actor, sequence);


--
-- Name: audit_project_sequence_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_project_sequence_idx ON bko_console.audit USING btree (project, sequence);


--
-- Name: audit_time_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX audit_time_idx ON bko_console.audit USING btree ("time");


--
-- Name: grants_project_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX grants_project_idx ON bko_console.grants USING btree (project);


--
-- Name: sessions_parent_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX sessions_parent_idx ON bko_console.sessions USING btree (parent);


--
-- Name: sessions_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX sessions_person_idx ON bko_console.sessions USING btree (person);


--
-- Name: team_members_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX team_members_person_idx ON bko_console.team_members USING btree (person);


--
-- Name: tokens_person_idx; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE INDEX tokens_person_idx ON bko_console.tokens USING btree (person);


--
-- Name: workspace_is_one; Type: INDEX; Schema: bko_console; Owner: -
--

CREATE UNIQUE INDEX workspace_is_one ON bko_console.workspace USING btree ((true));


--
-- Name: device_codes device_codes_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.device_codes
    ADD CONSTRAINT device_codes_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: grants grants_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: grants grants_team_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.grants
    ADD CONSTRAINT grants_team_fkey FOREIGN KEY (team) REFERENCES bko_console.teams(id) ON DELETE CASCADE;


--
-- Name: sessions sessions_parent_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_parent_fkey FOREIGN KEY (parent) REFERENCES bko_console.sessions(id) ON DELETE CASCADE;


--
-- Name: sessions sessions_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.sessions
    ADD CONSTRAINT sessions_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: team_members team_members_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- Name: team_members team_members_team_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.team_members
    ADD CONSTRAINT team_members_team_fkey FOREIGN KEY (team) REFERENCES bko_console.teams(id) ON DELETE CASCADE;


--
-- Name: tokens tokens_person_fkey; Type: FK CONSTRAINT; Schema: bko_console; Owner: -
--

ALTER TABLE ONLY bko_console.tokens
    ADD CONSTRAINT tokens_person_fkey FOREIGN KEY (person) REFERENCES bko_console.people(id) ON DELETE CASCADE;


--
-- PostgreSQL database dump complete
--

\unrestrict SdXL6H9tIZN7ER8gAQVyiDPcJGdVJk9J2221QBi9FXEmHJzerqPszO5kP5UsHaF

