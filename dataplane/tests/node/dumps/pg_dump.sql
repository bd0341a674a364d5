--
-- PostgreSQL database dump
--

\restrict key

-- Dumped from database version 18.1
-- Dumped by pg_dump version 18.1

SET client_encoding = 'UTF8';
SELECT pg_catalog.set_config('search_path', '', false);
CREATE DATABASE source WITH TEMPLATE = template0 ENCODING = 'UTF8';
\connect source
CREATE FUNCTION public.shout() RETURNS trigger
    LANGUAGE plpgsql
    AS $$ BEGIN
NEW.name := upper(NEW.name);
RETURN NEW; END; $$;
CREATE TABLE public.fruit (
    id integer NOT NULL,
    name text
);
ALTER TABLE public.fruit OWNER TO someone;
CREATE SEQUENCE public.fruit_id_seq AS integer START WITH 1 INCREMENT BY 1 NO MINVALUE NO MAXVALUE CACHE 1;
ALTER SEQUENCE public.fruit_id_seq OWNED BY public.fruit.id;
CREATE VIEW public.stock AS
SELECT
    NULL::text AS name;
CREATE VIEW public.menu AS
 SELECT name
   FROM public.stock;
ALTER TABLE ONLY public.fruit ALTER COLUMN id SET DEFAULT nextval('public.fruit_id_seq'::regclass);
COPY public.fruit (id, name) FROM stdin;
1	pêche
2	it's; -- a\r\npear
\.
INSERT INTO public.fruit VALUES (3, 'two;
\connect lines');
SELECT pg_catalog.setval('public.fruit_id_seq', 41, true);
ALTER TABLE ONLY public.fruit
    ADD CONSTRAINT fruit_pkey PRIMARY KEY (id);
CREATE OR REPLACE VIEW public.stock AS
 SELECT name
   FROM public.fruit;
CREATE TRIGGER shout BEFORE INSERT ON public.fruit FOR EACH ROW EXECUTE FUNCTION public.shout();
GRANT SELECT ON TABLE public.fruit TO someone;

--
-- PostgreSQL database dump complete
--

\unrestrict key
